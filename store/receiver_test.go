package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/store/wal"
	"github.com/quorate/quorate/test/seeds"
)

// termList is a log, or the state after it, reduced to the term of each entry.
type termList []byte

func (l termList) termAt(index int) uint64 {
	if index == 0 || index > len(l) {
		return 0
	}
	return uint64(l[index-1])
}

func (l termList) Persist(sink raft.SnapshotSink) error {
	_, err := sink.Write(l)
	return err
}

func (termList) Release() {}

// termsFSM records the terms of the entries that it applies.
type termsFSM struct{ state atomic.Value }

func (f *termsFSM) applied() termList {
	l, _ := f.state.Load().(termList)
	return l
}

func (f *termsFSM) Apply(l *raft.Log) any {
	f.state.Store(append(f.applied(), byte(l.Term)))
	return nil
}

func (f *termsFSM) Snapshot() (raft.FSMSnapshot, error) { return f.applied(), nil }

func (f *termsFSM) Restore(r io.ReadCloser) error {
	l, err := io.ReadAll(r)
	f.state.Store(termList(l))
	return err
}

// fillableLog refuses entries while full is set.
type fillableLog struct {
	raft.LogStore
	full *atomic.Bool
}

func (l fillableLog) StoreLogs(logs []*raft.Log) error {
	if l.full.Load() {
		return wal.ErrNoRoom
	}
	return l.LogStore.StoreLogs(logs)
}

// followerTest plays successive leaders to a real follower, and compares it with the Raft paper's.
type followerTest struct {
	t     *testing.T
	dir   string
	files Files
	full  atomic.Bool

	follower *Replica
	fsm      *termsFSM
	link     *raft.InmemTransport

	term      uint64
	leader    termList
	committed int
	want      termList // The follower's log, including what its snapshot covers.
}

var leaderHeader = raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte("b"), Addr: []byte("b")}

func newFollowerTest(t *testing.T) *followerTest {
	f := &followerTest{t: t, dir: t.TempDir(), term: 1,
		files: Files{Stable: raft.NewInmemStore(), Snapshots: raft.NewInmemSnapshotStore()}}
	f.start()
	t.Cleanup(func() { must(t, f.follower.Close()) })
	return f
}

func (f *followerTest) start() {
	log, err := wal.Open(f.dir, wal.Options{Sync: wal.Never, SegmentBytes: 1 << 20})
	must(f.t, err)
	f.files.Log, f.files.Close, f.fsm = fillableLog{log.Group(1), &f.full}, log.Close, &termsFSM{}
	_, own := raft.NewInmemTransport("a")
	_, f.link = raft.NewInmemTransportWithTimeout("b", time.Minute)
	f.link.Connect("a", own)
	f.follower, err = OpenReplica(ReplicaOptions{Group: 1, NodeID: "a", FSM: f.fsm, Files: &f.files,
		Transport: lonely{own}, Logger: hclog.NewNullLogger(), Timeout: time.Hour})
	must(f.t, err)
}

// lead lets the leader of a new term keep some entries and add others.
func (f *followerTest) lead(kept, added int) {
	f.term++
	f.leader = append(f.leader[:kept], bytes.Repeat([]byte{byte(f.term)}, added)...)
}

// request sends the leader's entries after prev up to last, with its unlimited commit index.
func (f *followerTest) request(prev, last int) bool {
	req := &raft.AppendEntriesRequest{RPCHeader: leaderHeader, Term: f.term, PrevLogEntry: uint64(prev),
		PrevLogTerm: f.leader.termAt(prev), LeaderCommitIndex: uint64(f.committed)}
	for i := prev + 1; i <= last; i++ {
		req.Entries = append(req.Entries, &raft.Log{Index: uint64(i), Term: f.leader.termAt(i)})
	}
	var resp raft.AppendEntriesResponse
	must(f.t, f.link.AppendEntries("a", "a", req, &resp))
	return resp.Success
}

// append sends a request and checks its result.
func (f *followerTest) append(prev, last int) {
	f.t.Helper()
	ok := f.want.termAt(prev) == f.leader.termAt(prev)
	for i := prev + 1; ok && i <= last; i++ {
		if f.want.termAt(i) != f.leader.termAt(i) {
			if f.want, ok = f.want[:i-1], !f.full.Load(); ok {
				f.want = append(f.want, f.leader[i-1])
			}
		}
	}
	if got := f.request(prev, last); got != ok {
		f.t.Fatalf("entries %d to %d: success is %t\nleader %v\nfollower %v", prev+1, last, got, f.leader, f.want)
	}
	if applied := int(f.follower.raft.AppliedIndex()); ok && applied < min(last, f.committed) {
		f.t.Fatalf("applied %d entries, want %d", applied, min(last, f.committed))
	}
	f.check()
}

// install sends the leader's snapshot of the entries up to index.
func (f *followerTest) install(index int) {
	f.t.Helper()
	if f.want.termAt(index) != f.leader.termAt(index) {
		f.want = slices.Clone(f.leader[:index])
	}
	var resp raft.InstallSnapshotResponse
	must(f.t, f.link.InstallSnapshot("a", "a", &raft.InstallSnapshotRequest{
		RPCHeader: leaderHeader, SnapshotVersion: raft.SnapshotVersionMax, Term: f.term, Size: int64(index),
		LastLogIndex: uint64(index), LastLogTerm: f.leader.termAt(index),
		Configuration: raft.EncodeConfiguration(voters("a b c")),
	}, &resp, bytes.NewReader(f.leader[:index])))
	if !resp.Success {
		f.t.Fatalf("the snapshot at %d was refused", index)
	}
	f.check()
}

// compact makes the follower take a snapshot of its own.
func (f *followerTest) compact(trailing uint64) {
	f.follower.setTrailingLogs(trailing)
	if err := f.follower.takeSnapshot(); !errors.Is(err, raft.ErrNothingNewToSnapshot) {
		must(f.t, err)
	}
}

func (f *followerTest) restart() {
	f.t.Helper()
	must(f.t, f.follower.Close())
	f.start()
	f.check()
}

func (f *followerTest) check() {
	f.t.Helper()
	r := f.follower.raft
	waitUntil(f.t, "committed entries are applied", func() bool { return len(f.fsm.applied()) == int(r.AppliedIndex()) })
	if got := f.fsm.applied(); !bytes.HasPrefix(f.leader[:f.committed], got) {
		f.t.Fatalf("applied %v, but committed are %v", got, f.leader[:f.committed])
	}
	if got := int(r.LastIndex()); got != len(f.want) {
		f.t.Fatalf("the log ends at %d, want %d", got, len(f.want))
	}
}

// TestDeposedLeaderCatchesUp starts each case with 5 committed entries, and 35 that the next leader
// has replaced.
func TestDeposedLeaderCatchesUp(t *testing.T) {
	for name, disturb := range map[string]func(*followerTest){
		"a request with only known entries": func(f *followerTest) { f.append(2, 4) },
		"a snapshot just before the tail":   func(f *followerTest) { f.compact(16) },
		"a request inside the snapshot":     func(f *followerTest) { f.compact(1); f.append(0, 3) },
		"a snapshot that ends in the tail":  func(f *followerTest) { f.install(8) },
		"a snapshot of acknowledged entries": func(f *followerTest) {
			f.append(5, 20)
			f.install(8)
			f.restart()
		},
		"no space to replace the tail": func(f *followerTest) {
			f.full.Store(true)
			f.append(5, 20)
			f.full.Store(false)
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFollowerTest(t)
			f.lead(0, 40)
			f.committed = 5
			f.append(0, 40)
			f.lead(5, 15)
			f.committed = 20
			disturb(f)
			f.append(5, 20)
		})
	}
}

// TestFollowerAgainstModel mixes arbitrary requests with elections, snapshots, a full disk and restarts.
func TestFollowerAgainstModel(t *testing.T) {
	r := rand.New(rand.NewPCG(seeds.New(t), 0))
	between := func(low, high int) int { return low + r.IntN(high-low+1) }
	for run := range 8 {
		t.Run(fmt.Sprint(run), func(t *testing.T) {
			f := newFollowerTest(t)
			for range 250 {
				f.full.Store(r.IntN(6) == 0)
				switch n := r.IntN(40); {
				case n < 7:
					f.lead(between(f.committed, min(f.committed+2, len(f.leader))), between(1, 12))
				case n < 13:
					f.committed = between(f.committed, min(f.committed+4, len(f.leader)))
				case n < 17:
					f.compact(uint64(between(1, 4)))
				case n < 21 && f.committed > 0:
					f.install(between(max(1, f.committed-3), f.committed))
				case n < 22:
					f.restart()
				default:
					prev := between(max(0, f.committed-8), len(f.leader))
					f.append(prev, between(prev, len(f.leader)))
				}
			}
			f.full.Store(false)
			f.committed = len(f.leader)
			f.append(0, len(f.leader))
		})
	}
}

// TestLeaderContradictsSnapshot covers a leader that has lost committed entries. The follower must
// not acknowledge their replacements, which it cannot store.
func TestLeaderContradictsSnapshot(t *testing.T) {
	f := newFollowerTest(t)
	f.lead(0, 20)
	f.committed = 10
	f.append(0, 20)
	f.compact(1)
	for _, last := range []int{7, 10, 15} {
		if f.lead(5, 10); f.request(4, last) {
			t.Errorf("entries up to %d were acknowledged", last)
		}
	}
}

// TestSupersededSnapshot finishes a local snapshot after a newer one has arrived from the leader.
func TestSupersededSnapshot(t *testing.T) {
	files, err := openSnapshots(t.TempDir(), hclog.NewNullLogger())
	must(t, err)
	local, err := files.Create(raft.SnapshotVersionMax, 100, 1, voters("a b"), 1, nil)
	must(t, err)
	installed, err := files.Create(raft.SnapshotVersionMax, 200, 1, voters("a b"), 1, nil)
	must(t, err)
	must(t, installed.Close())
	if err := local.Close(); !errors.Is(err, errSnapshotSuperseded) {
		t.Errorf("closing the older snapshot: %v", err)
	}
}
