package store

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// trio is a group of three replicas that can be stopped and started again.
type trio struct {
	t    *testing.T
	dirs map[raft.ServerID]string

	mu   sync.Mutex
	open map[raft.ServerID]*Replica
	net  map[raft.ServerID]*raft.InmemTransport
}

// trioLink is a replica's link to the others.
type trioLink struct {
	lonely
	x *trio
}

func (l trioLink) AskStatus(id raft.ServerID, _ raft.ServerAddress, _ time.Duration, answer func(Status, error)) {
	l.x.mu.Lock()
	r := l.x.open[id]
	l.x.mu.Unlock()
	if r == nil {
		answer(Status{}, errors.New("not there"))
		return
	}
	answer(r.Status(), nil)
}

func newTrio(t *testing.T) *trio {
	x := &trio{t: t, dirs: map[raft.ServerID]string{}, open: map[raft.ServerID]*Replica{}, net: map[raft.ServerID]*raft.InmemTransport{}}
	for _, id := range []raft.ServerID{"a", "b", "c"} {
		x.dirs[id] = t.TempDir()
	}
	return x
}

// start starts replicas, which reach those that are there.
func (x *trio) start(ids ...raft.ServerID) {
	x.t.Helper()
	var members []raft.Server
	for _, id := range slices.Sorted(maps.Keys(x.dirs)) {
		members = append(members, raft.Server{ID: id, Address: raft.ServerAddress(id)})
	}
	for _, id := range ids {
		_, link := raft.NewInmemTransport(raft.ServerAddress(id))
		x.mu.Lock()
		for other, l := range x.net {
			link.Connect(raft.ServerAddress(other), l)
			l.Connect(raft.ServerAddress(id), link)
		}
		x.net[id] = link
		x.mu.Unlock()
		files, err := OpenFiles(x.dirs[id], false, hclog.NewNullLogger())
		if err != nil {
			x.t.Fatal(err)
		}
		r, err := OpenReplica(ReplicaOptions{Group: 1, NodeID: string(id), FSM: emptyFSM{}, Files: files,
			Transport: trioLink{lonely{link}, x}, Logger: hclog.NewNullLogger(), Timeout: 50 * time.Millisecond})
		if err != nil {
			x.t.Fatal(err)
		}
		x.t.Cleanup(func() { _ = r.Close() })
		x.mu.Lock()
		x.open[id] = r
		x.mu.Unlock()
		if err := r.Bootstrap(members); err != nil {
			x.t.Fatal(err)
		}
	}
}

func (x *trio) stop(id raft.ServerID) {
	x.t.Helper()
	x.mu.Lock()
	r := x.open[id]
	delete(x.open, id)
	delete(x.net, id)
	for _, l := range x.net {
		l.Disconnect(raft.ServerAddress(id))
	}
	x.mu.Unlock()
	if err := r.Close(); err != nil {
		x.t.Fatal(err)
	}
}

// leader waits for a replica that serves.
func (x *trio) leader() *Replica {
	x.t.Helper()
	var leader *Replica
	waitUntil(x.t, "a replica serves", func() bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		for _, r := range x.open {
			if r.Serving() != 0 {
				leader = r
			}
		}
		return leader != nil
	})
	return leader
}

// damage takes the last entries from the log of a replica that is stopped.
func (x *trio) damage(id raft.ServerID, from uint64) {
	x.t.Helper()
	if err := SetRecovering(x.dirs[id], "a test"); err != nil {
		x.t.Fatal(err)
	}
	files, err := OpenFiles(x.dirs[id], false, hclog.NewNullLogger())
	if err != nil {
		x.t.Fatal(err)
	}
	last, err := files.Log.LastIndex()
	if err := errors.Join(err, files.Log.DeleteRange(from, last), files.Close()); err != nil {
		x.t.Fatal(err)
	}
}

// TestRecoveringDoesNotVote: a replica that has lost an acknowledged entry doesn't help another one that never
// had it to become leader, also after one more restart. When one that has it is back, the group serves, and
// the replica votes again.
func TestRecoveringDoesNotVote(t *testing.T) {
	x := newTrio(t)
	x.start("a", "b", "c")
	var had uint64
	waitUntil(t, "all have the same", func() bool {
		had = x.leader().Status().LastIndex // Each election adds entries.
		return x.open["a"].Status().LastIndex == had && x.open["b"].Status().LastIndex == had && x.open["c"].Status().LastIndex == had
	})
	x.stop("b")
	leader := x.leader()
	if _, err := leader.Apply([]byte("acknowledged")); err != nil {
		t.Fatal(err)
	}
	index := leader.Status().LastIndex
	waitUntil(t, "the others have it", func() bool {
		return x.open["a"].Status().LastIndex >= index && x.open["c"].Status().LastIndex >= index
	})
	x.stop("a")
	x.stop("c")
	x.damage("c", had+1)

	for range 2 {
		x.start("b", "c")
		b, c := x.open["b"], x.open["c"]
		term := b.Status().Term
		waitUntil(t, "some elections are lost", func() bool { return b.Leading() || c.Leading() || b.Status().Term > term+2 })
		if b.Leading() || c.Leading() {
			t.Fatal("a replica leads without the entry")
		}
		if s := c.Raft().State; s != "Recovering" {
			t.Errorf("its state is shown as %s", s)
		}
		if c.Covered() {
			t.Error("its damaged files count as dispensable, and no leader has their entry")
		}
		x.stop("b")
		x.stop("c")
	}

	x.start("a", "b", "c")
	x.leader()
	c := x.open["c"]
	waitUntil(t, "the replica has recovered", func() bool { return c.Raft().State != "Recovering" })
	var got raft.Log
	if err := c.files.Log.GetLog(index, &got); err != nil || string(got.Data) != "acknowledged" {
		t.Errorf("the entry is %q: %v", got.Data, err)
	}
	if !c.Covered() {
		t.Error("its damaged files are still needed")
	}
	x.stop("a")
	if _, err := x.leader().Apply([]byte("with its vote")); err != nil {
		t.Error(err)
	}
	x.stop("c")
	x.start("c")
	if s := x.open["c"].Raft().State; s == "Recovering" {
		t.Error("it recovers once more")
	}
}
