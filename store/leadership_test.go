package store

import (
	"context"
	"errors"
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// emptyFSM is a state machine without a state.
type emptyFSM struct{}

func (emptyFSM) Apply(*raft.Log) any                 { return nil }
func (emptyFSM) Snapshot() (raft.FSMSnapshot, error) { return nil, ErrClosed }
func (emptyFSM) Restore(r io.ReadCloser) error       { return r.Close() }

// faultyLink is a link between two nodes that can lose messages.
type faultyLink struct {
	lonely
	loseTransfers atomic.Bool
	loseEntries   atomic.Bool   // but not heartbeats: the other node's main loop is busy
	end           chan struct{} // closed: lost messages fail
	other         atomic.Pointer[Replica]
	later         atomic.Uint64 // by so much its term seems higher
}

func (l *faultyLink) AskStatus(_ raft.ServerID, _ raft.ServerAddress, _ time.Duration, answer func(Status, error)) {
	if r := l.other.Load(); r != nil {
		st := r.Status()
		st.Term += l.later.Load()
		answer(st, nil)
		return
	}
	answer(Status{}, ErrNoQuorum)
}

func (l *faultyLink) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, q *raft.TimeoutNowRequest, p *raft.TimeoutNowResponse) error {
	if l.loseTransfers.Load() {
		<-l.end
		return raft.ErrTransportShutdown
	}
	return l.lonely.TimeoutNow(id, addr, q, p)
}

func (l *faultyLink) AppendEntries(id raft.ServerID, addr raft.ServerAddress, q *raft.AppendEntriesRequest, p *raft.AppendEntriesResponse) error {
	if l.loseEntries.Load() && q.PrevLogEntry != 0 {
		<-l.end
		return raft.ErrTransportShutdown
	}
	return l.lonely.AppendEntries(id, addr, q, p)
}

func (l *faultyLink) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// openReplica opens a replica that is closed with the test.
func openReplica(t *testing.T, id string, link Transport, change func(*ReplicaOptions)) *Replica {
	t.Helper()
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	o := ReplicaOptions{Group: 1, NodeID: id, FSM: emptyFSM{}, Files: files, Transport: link, Logger: hclog.NewNullLogger(), Timeout: 100 * time.Millisecond}
	if change != nil {
		change(&o)
	}
	r, err := OpenReplica(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r
}

// openPair opens a group of two replicas, of which the first one leads.
func openPair(t *testing.T) (leader *Replica, link *faultyLink, cut, join func()) {
	t.Helper()
	return openPairFor(t, 100*time.Millisecond)
}

// openPairFor is openPair for a leader that goes on leading when the other one is silent for a while.
func openPairFor(t *testing.T, silence time.Duration) (leader *Replica, link *faultyLink, cut, join func()) {
	t.Helper()
	addrA, a := raft.NewInmemTransport("")
	addrB, b := raft.NewInmemTransport("")
	join = func() { a.Connect(addrB, b); b.Connect(addrA, a) }
	cut = func() { a.DisconnectAll(); b.DisconnectAll() }
	join()
	link = &faultyLink{lonely: lonely{a}, end: make(chan struct{})}
	members := []raft.Server{{ID: "a", Address: addrA}, {ID: "b", Address: addrB}}
	leader = openReplica(t, "a", link, func(o *ReplicaOptions) { o.Timeout = silence })
	other := openReplica(t, "b", lonely{b}, func(o *ReplicaOptions) { o.Timeout = 20 * time.Second }) // never stands
	link.other.Store(other)
	t.Cleanup(func() { close(link.end) }) // before they are closed
	for _, r := range []*Replica{leader, other} {
		if err := r.Bootstrap(members); err != nil {
			t.Fatal(err)
		}
	}
	waitUntil(t, "the first replica serves", func() bool { return leader.Serving() != 0 })
	return leader, link, cut, join
}

// TestServesAfterLostTransfer: a leader serves although the node that it once wanted to give the
// leadership to has never answered.
func TestServesAfterLostTransfer(t *testing.T) {
	r, link, cut, join := openPair(t)
	link.loseTransfers.Store(true)
	other := r.Members()[1]
	r.raft.LeadershipTransferToServer(other.ID, other.Address)
	waitUntil(t, "entries are refused", func() bool {
		return errors.Is(r.raft.Barrier(time.Second).Error(), raft.ErrLeadershipTransferInProgress)
	})
	cut()
	waitUntil(t, "the leader has stepped down", func() bool { return !r.Leading() && r.Serving() == 0 })
	join()
	waitUntil(t, "it serves again", func() bool { return r.Serving() != 0 })
	if _, err := r.Apply([]byte("x")); err != nil {
		t.Errorf("an entry: %v", err)
	}
}

// TestEntriesAfterFailedTransfer: entries are taken again as soon as a transfer has failed, though the chosen
// node has yet to answer.
func TestEntriesAfterFailedTransfer(t *testing.T) {
	r, link, _, _ := openPairFor(t, time.Second) // a busy machine must not lose the leader meanwhile
	link.loseTransfers.Store(true)
	other := r.Members()[1]
	if err := r.Transfer(t.Context(), string(other.ID), string(other.Address)); err == nil {
		t.Fatal("a transfer without an answer succeeds")
	}
	if _, err := r.Apply([]byte("x")); err != nil {
		t.Errorf("an entry: %v", err)
	}
}

// TestServesAfterFailedStart: a leader with nobody who could take its place tries again to start to serve.
func TestServesAfterFailedStart(t *testing.T) {
	addr, link := raft.NewInmemTransport("")
	var attempts atomic.Int32
	r := openReplica(t, "a", lonely{link}, func(o *ReplicaOptions) {
		o.OnLeader = func(context.Context, uint64) error {
			if attempts.Add(1) == 1 {
				return errors.New("not yet")
			}
			return nil
		}
	})
	if err := r.Bootstrap([]raft.Server{{ID: "a", Address: addr}}); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "it serves", func() bool { return r.Serving() != 0 })
	if n := attempts.Load(); n != 2 {
		t.Errorf("it took %d attempts", n)
	}
}

// TestNobodyCanServe: replicas that can't start to serve don't hand the leadership to and fro as fast as they can.
func TestNobodyCanServe(t *testing.T) {
	addrA, a := raft.NewInmemTransport("")
	addrB, b := raft.NewInmemTransport("")
	a.Connect(addrB, b)
	b.Connect(addrA, a)
	var attempts atomic.Int32
	for id, link := range map[string]*raft.InmemTransport{"a": a, "b": b} {
		r := openReplica(t, id, lonely{link}, func(o *ReplicaOptions) {
			o.OnLeader = func(context.Context, uint64) error {
				attempts.Add(1)
				return errors.New("not here")
			}
		})
		if err := r.Bootstrap([]raft.Server{{ID: "a", Address: addrA}, {ID: "b", Address: addrB}}); err != nil {
			t.Fatal(err)
		}
	}
	waitUntil(t, "one has tried", func() bool { return attempts.Load() > 0 })
	start := time.Now()
	waitUntil(t, "both have tried again", func() bool { return attempts.Load() > 5 })
	if took := time.Since(start); took < serveAgain/2 {
		t.Errorf("five more attempts within %v", took)
	}
}

// TestChangeOfMembersHasLimit: who asks for a change of members that can't be committed is answered
// in time, and at once while that change is still under way.
func TestChangeOfMembersHasLimit(t *testing.T) {
	r, link, _, _ := openPairFor(t, time.Second) // as long on a busy machine
	link.loseEntries.Store(true)
	for _, c := range []struct {
		want  error
		limit time.Duration
	}{{ErrUncertain, changeTimeout + 5*time.Second}, {ErrChanging, changeTimeout / 2}} {
		answer := make(chan error, 1)
		// Ends with the answer.
		go func() { answer <- r.AddLearner("c", "nowhere") }()
		select {
		case err := <-answer:
			if !errors.Is(err, c.want) {
				t.Errorf("it got %v, want %v", err, c.want)
			}
		case <-time.After(c.limit):
			t.Fatalf("no answer after %v", c.limit)
		}
	}
}

func voters(ids string) (c raft.Configuration) {
	for _, id := range strings.Fields(ids) {
		c.Servers = append(c.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress("host-" + id)})
	}
	return c
}

// TestVotersAfterSnapshot: after an installed snapshot its configuration counts, and not the last one
// that came out of the log.
func TestVotersAfterSnapshot(t *testing.T) {
	addrA, a := raft.NewInmemTransport("")
	addrB, b := raft.NewInmemTransport("")
	a.Connect(addrB, b)
	b.Connect(addrA, a)
	r := openReplica(t, "a", lonely{a}, func(o *ReplicaOptions) { o.Timeout = 20 * time.Second })
	head := raft.RPCHeader{ProtocolVersion: 3, ID: []byte("b"), Addr: []byte(addrB)}
	entries := []*raft.Log{
		{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(voters("a b c d"))},
		{Index: 2, Term: 1, Type: raft.LogCommand, Data: []byte("x")},
	}
	var appended raft.AppendEntriesResponse
	err := b.AppendEntries("a", addrA, &raft.AppendEntriesRequest{RPCHeader: head, Term: 1, LeaderCommitIndex: 2, Entries: entries}, &appended)
	if err != nil || !appended.Success {
		t.Fatal(err, appended)
	}
	waitUntil(t, "the first configuration is in force", func() bool { return r.commits.address("d") != "" })
	if _, need := r.voters(); need != 2 {
		t.Errorf("of four voters %d others must answer, want 2", need)
	}
	var installed raft.InstallSnapshotResponse
	err = b.InstallSnapshot("a", addrA, &raft.InstallSnapshotRequest{RPCHeader: head, SnapshotVersion: 1, Term: 1, LastLogIndex: 100, LastLogTerm: 1,
		Configuration: raft.EncodeConfiguration(voters("a b c")), ConfigurationIndex: 50, Size: 4}, &installed, strings.NewReader("abcd"))
	if err != nil || !installed.Success {
		t.Fatal(err, installed)
	}
	if others, need := r.voters(); len(others) != 2 || need != 1 {
		t.Errorf("of %d others %d must answer, want 1 of 2", len(others), need)
	}
	if r.commits.address("d") != "" {
		t.Error("a replica that was removed is still known")
	}
}

// TestVotersWhileLeaving: a leader that is being removed has no voice in the new configuration, and the others
// can elect one of them without it.
func TestVotersWhileLeaving(t *testing.T) {
	addrA, a := raft.NewInmemTransport("")
	addrB, b := raft.NewInmemTransport("")
	a.Connect(addrB, b)
	b.Connect(addrA, a)
	r := openReplica(t, "a", lonely{a}, func(o *ReplicaOptions) { o.Timeout = 20 * time.Second })
	for i, c := range []struct {
		members      string
		others, need int
	}{{"a", 0, 0}, {"a b", 1, 1}, {"b", 1, 1}, {"b c", 2, 2}, {"a b c", 2, 1}, {"a b c d", 3, 2}, {"b c d", 3, 2}} {
		e := &raft.Log{Index: uint64(i + 1), Term: 1, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(voters(c.members))}
		var resp raft.AppendEntriesResponse
		q := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: 3, ID: []byte("b"), Addr: []byte(addrB)}, Term: 1, Entries: []*raft.Log{e}, PrevLogEntry: uint64(i)}
		if i > 0 {
			q.PrevLogTerm = 1
		}
		if err := b.AppendEntries("a", addrA, q, &resp); err != nil || !resp.Success {
			t.Fatal(err, resp)
		}
		if others, need := r.voters(); len(others) != c.others || need != c.need {
			t.Errorf("%s: %d of %d others must answer, want %d of %d", c.members, need, len(others), c.need, c.others)
		}
	}
}

// TestApplyWithin: who can't wait for an entry without a majority hears that its fate is unknown.
func TestApplyWithin(t *testing.T) {
	r, link, _, _ := openPairFor(t, time.Second) // A slow write must not depose the leader.
	if _, err := r.ApplyWithin(t.Context(), []byte("x")); err != nil {
		t.Errorf("an entry with a majority: %v", err)
	}
	link.loseEntries.Store(true)
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if _, err := r.ApplyWithin(ctx, []byte("x")); !errors.Is(err, ErrUncertain) {
		t.Errorf("an entry without a majority: %v", err)
	}
}

// TestConfirmedInItsTermOnly: a voter that is in a later term says nothing for the leader of an earlier one.
func TestConfirmedInItsTermOnly(t *testing.T) {
	r, link, _, _ := openPair(t)
	if err := r.Confirm(); err != nil {
		t.Fatal(err)
	}
	link.later.Store(1)
	if err := r.Confirm(); err == nil {
		t.Error("a read would be answered by a leader that was replaced")
	}
}

// TestServesWhatIsApplied: a replica that is elected at its start serves only when its state machine has all that was committed.
func TestServesWhatIsApplied(t *testing.T) {
	dir := t.TempDir()
	open := func(machine raft.FSM) *Replica {
		files, err := OpenFiles(dir, false, hclog.NewNullLogger())
		if err != nil {
			t.Fatal(err)
		}
		_, link := raft.NewInmemTransport("here")
		r, err := OpenReplica(ReplicaOptions{Group: 1, NodeID: "a", FSM: machine, Files: files, Transport: lonely{link},
			Logger: hclog.NewNullLogger(), Timeout: 100 * time.Millisecond})
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	r := open(emptyFSM{})
	must(t, r.Bootstrap([]raft.Server{{ID: "a", Address: "here"}}))
	waitUntil(t, "it serves", func() bool { return r.Serving() != 0 })
	if _, err := r.Apply([]byte("x")); err != nil {
		t.Fatal(err)
	}
	must(t, r.Close())
	f := slowFSM{make(chan struct{}, 1), make(chan struct{})}
	r = open(f)
	<-f.began
	time.Sleep(200 * time.Millisecond) // far longer than it takes to begin to serve
	if r.Serving() != 0 {
		t.Error("it serves and has yet to apply an entry")
	}
	close(f.let)
	waitUntil(t, "it serves again", func() bool { return r.Serving() != 0 })
	must(t, r.Close())
}
