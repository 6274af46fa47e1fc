package store

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/store/wal"
)

// heldLog is a log store whose writes wait to be let through, or to fail.
type heldLog struct {
	*raft.InmemStore
	writes chan chan error // each write sends a channel and waits for its error
}

func (h *heldLog) StoreLogs(logs []*raft.Log) error {
	reply := make(chan error)
	h.writes <- reply
	if err := <-reply; err != nil {
		return err
	}
	return h.InmemStore.StoreLogs(logs)
}

func newHeldLog(leads *bool) (*heldLog, *overlapLog) {
	h := &heldLog{InmemStore: raft.NewInmemStore(), writes: make(chan chan error, 4)}
	return h, &overlapLog{logCache: newLogCache(h, 1<<20), leads: func() bool { return *leads },
		applied: func() uint64 { return 0 }}
}

func entry(index uint64, t raft.LogType, data string) []*raft.Log {
	return []*raft.Log{{Index: index, Term: 1, Type: t, Data: []byte(data)}}
}

// TestOverlap goes through one overlapping write: what may be seen of the entry,
// and by whom, before and after its end.
func TestOverlap(t *testing.T) {
	leads := true
	h, o := newHeldLog(&leads)
	last := uint64(6) // that the state machine has run
	o.applied = func() uint64 { return last }
	if err := o.StoreLogs(entry(7, raft.LogCommand, "x")); err != nil { // returns though the write waits
		t.Fatal(err)
	}
	write := <-h.writes
	if got := o.committed(9); got != 6 {
		t.Errorf("followers learn of commit index %d, want 6", got)
	}
	if got := o.committed(5); got != 5 {
		t.Errorf("followers learn of commit index %d, want 5", got)
	}
	var l raft.Log
	if err := o.GetLog(7, &l); err != nil || string(l.Data) != "x" {
		t.Errorf("the leader reads %q, %v of the entry in progress", l.Data, err)
	}
	stop := make(chan struct{})
	if !o.await(6, stop) {
		t.Error("an older entry waits")
	}
	// Both of these wait for the write; neither may get through before it ends.
	leads = false
	read, applied := make(chan error), make(chan bool)
	go func() { var l raft.Log; read <- o.GetLog(7, &l) }()
	go func() { applied <- o.await(7, stop) }()
	select {
	case <-read:
		t.Error("a replica that doesn't lead read an entry that isn't written")
	case <-applied:
		t.Error("an entry may be applied that isn't written")
	case write <- nil:
	}
	if err := <-read; err != nil {
		t.Error(err)
	}
	if !<-applied {
		t.Error("a written entry must be applied")
	}
	last = 7
	if got := o.committed(9); got != 9 {
		t.Errorf("followers learn of commit index %d, want 9", got)
	}
	if last, err := o.LastIndex(); last != 7 || err != nil {
		t.Errorf("last index %d, %v", last, err)
	}
}

// TestOverlapOrder shows that a write waits for the one before it.
func TestOverlapOrder(t *testing.T) {
	leads := true
	h, o := newHeldLog(&leads)
	_ = o.StoreLogs(entry(1, raft.LogCommand, "a"))
	first := <-h.writes
	second := make(chan error)
	go func() { second <- o.StoreLogs(entry(2, raft.LogNoop, "")) }()
	select {
	case <-h.writes:
		t.Fatal("two writes at once")
	case first <- nil:
	}
	(<-h.writes) <- nil
	if err := <-second; err != nil {
		t.Error(err)
	}
}

// TestNoOverlap lists the entries that must be written before StoreLogs returns.
func TestNoOverlap(t *testing.T) {
	for name, c := range map[string]struct {
		leads bool
		logs  []*raft.Log
	}{
		"follower":      {false, entry(1, raft.LogCommand, "x")},
		"noop":          {true, entry(1, raft.LogNoop, "")},
		"barrier":       {true, entry(1, raft.LogBarrier, "")},
		"configuration": {true, entry(1, raft.LogConfiguration, "")},
		"large":         {true, entry(1, raft.LogCommand, string(make([]byte, overlapBytes+1)))},
		"mixed":         {true, append(entry(1, raft.LogCommand, "x"), entry(2, raft.LogConfiguration, "")...)},
	} {
		h, o := newHeldLog(&c.leads)
		stored := make(chan error, 1)
		go func() { stored <- o.StoreLogs(c.logs) }()
		write := <-h.writes
		select {
		case <-stored:
			t.Errorf("%s: StoreLogs returned before the write ended", name)
		case write <- errors.New("disk"):
			if <-stored == nil {
				t.Errorf("%s: the error is lost", name)
			}
		}
	}
}

// TestOverlapFailure shows that after a failed write nothing is applied, reported or written.
func TestOverlapFailure(t *testing.T) {
	leads := true
	h, o := newHeldLog(&leads)
	_ = o.StoreLogs(entry(3, raft.LogCommand, "x"))
	(<-h.writes) <- errors.New("disk")
	if o.await(3, nil) {
		t.Error("an entry that failed to be written is applied")
	}
	if got := o.committed(3); got != 2 {
		t.Errorf("followers learn of commit index %d, want 2", got)
	}
	if err := o.StoreLogs(entry(4, raft.LogCommand, "y")); err == nil {
		t.Error("a write after a failed one succeeds")
	}
	if _, err := o.LastIndex(); err == nil {
		t.Error("the log has a last index after a failed write")
	}
}

// TestOverlapStop shows that a closing replica doesn't wait for the disk, and
// doesn't apply either.
func TestOverlapStop(t *testing.T) {
	leads := true
	h, o := newHeldLog(&leads)
	_ = o.StoreLogs(entry(3, raft.LogCommand, "x"))
	stop := make(chan struct{})
	close(stop)
	if o.await(3, stop) {
		t.Error("an entry in progress is applied at the stop")
	}
	(<-h.writes) <- nil
	if err := o.wait(); err != nil {
		t.Error(err)
	}
}

// TestCommittedWhenApplied: followers hear that a command is committed when the leader has applied it. They could show it before the leader does.
func TestCommittedWhenApplied(t *testing.T) {
	leads, applied := true, uint64(6)
	h, o := newHeldLog(&leads)
	o.applied = func() uint64 { return applied }
	store := func(index uint64, kind raft.LogType) {
		t.Helper()
		written := make(chan error)
		// Ends with the write.
		go func() { written <- errors.Join(o.StoreLogs(entry(index, kind, "x")), o.wait()) }()
		(<-h.writes) <- nil
		must(t, <-written)
	}
	want := func(index, want uint64) {
		t.Helper()
		if got := o.committed(index); got != want {
			t.Errorf("of %d, followers hear %d, want %d", index, got, want)
		}
	}
	store(7, raft.LogCommand)
	want(7, 6)
	store(8, raft.LogBarrier)
	store(9, raft.LogCommand)
	want(9, 6)
	applied = 7
	want(9, 7)
	applied = 9
	want(9, 9)
	store(10, raft.LogBarrier)
	want(10, 10)
	store(11, raft.LogCommand)
	want(11, 10)
	leads = false
	store(12, raft.LogCommand)
	want(12, 12) // what it stored as a follower is applied before it serves as a leader
}

// brokenLog is a log whose writes fail from some moment on.
type brokenLog struct {
	raft.LogStore
	broken atomic.Bool
}

func (b *brokenLog) StoreLogs(logs []*raft.Log) error {
	if b.broken.Load() {
		return errors.New("the disk is broken")
	}
	return b.LogStore.StoreLogs(logs)
}

// countingFSM counts entries. Its snapshots are empty.
type countingFSM struct {
	emptyFSM
	applied atomic.Uint64 // index of the last one
}

func (c *countingFSM) Apply(l *raft.Log) any { c.applied.Store(l.Index); return nil }

func (*countingFSM) Snapshot() (raft.FSMSnapshot, error) { return emptySnapshot{}, nil }

type emptySnapshot struct{}

func (emptySnapshot) Persist(sink raft.SnapshotSink) error { return sink.Close() }
func (emptySnapshot) Release()                             {}

// TestNoSnapshotWithGap: once an entry was kept from the state machine, because the log doesn't have it, no snapshot is taken. The library
// believes that the entry was applied, and would have it left out when the snapshot is restored.
func TestNoSnapshotWithGap(t *testing.T) {
	addr, link := raft.NewInmemTransport("")
	machine, log := &countingFSM{}, &brokenLog{}
	r := openReplica(t, "a", lonely{link}, func(o *ReplicaOptions) {
		log.LogStore = o.Files.Log
		o.FSM, o.Files.Log = machine, log
	})
	if err := r.Bootstrap([]raft.Server{{ID: "a", Address: addr}}); err != nil {
		t.Fatal(err)
	}
	waitUntil(t, "it serves", func() bool { return r.Serving() != 0 })
	if _, err := r.Apply([]byte("x")); err != nil {
		t.Fatal(err)
	}
	log.broken.Store(true)
	if answer, err := r.Apply([]byte("y")); err == nil && answer != ErrClosed {
		t.Fatal("an entry that can't be written was applied")
	}
	if err := r.raft.Snapshot().Error(); err == nil {
		t.Error("a snapshot was taken")
	}
	all, err := r.files.Snapshots.List()
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range all {
		if last := machine.applied.Load(); s.Index > last {
			t.Errorf("a snapshot claims entry %d, and %d was the last that was applied", s.Index, last)
		}
	}
}

// gatedLog is a log whose writes wait while somebody holds it.
type gatedLog struct {
	raft.LogStore
	sync.RWMutex
}

func (l *gatedLog) StoreLogs(logs []*raft.Log) error {
	l.RLock()
	defer l.RUnlock()
	return l.LogStore.StoreLogs(logs)
}

// TestUnwrittenIsNotApplied: an entry that waits for this replica's disk isn't taken for applied, as one that is in no log any more would be.
// A read at a replica that has just led would be answered without it.
func TestUnwrittenIsNotApplied(t *testing.T) {
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	log := &gatedLog{LogStore: files.Log}
	files.Log = log
	g, addr := openLonely(t, files, nil, 0)
	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	waitUntil(t, "it serves", func() bool { return g.Serving() != 0 })
	next := g.Status().LastIndex + 1
	log.Lock()
	written := make(chan error, 1)
	// Ends with the write.
	go func() {
		written <- g.Do(&fsm.Unit{Ops: []fsm.Op{{Cmd: commandNamed("SET"), Args: [][]byte{[]byte("SET"), []byte("k"), []byte("v")}}},
			Reply: &resp.Writer{Proto: 2}})
	}()
	waitUntil(t, "the library has handed it over", func() bool { return g.raft.AppliedIndex() >= next && !g.pendingEntries() })
	if err := g.AwaitApplied(next, 10*time.Millisecond); err == nil {
		t.Error("it counts as applied")
	}
	log.Unlock()
	must(t, <-written)
	must(t, g.AwaitApplied(next, 10*time.Second))
}

// TestUnstoredConfigurationIsFatal fills the log's reserve. The library ignores that error at a leader.
func TestUnstoredConfigurationIsFatal(t *testing.T) {
	for _, leads := range []bool{false, true} {
		h, o := newHeldLog(&leads)
		fatal := false
		o.logCache = newLogCache(watchedLog{h, &Disk{pending: map[*operation]struct{}{}, fatal: func(error) { fatal = true }}}, 1<<20)
		go func() { <-h.writes <- wal.ErrNoRoom }() // The write below waits for it.
		if err := o.StoreLogs(entry(1, raft.LogConfiguration, "x")); err == nil || fatal != leads {
			t.Errorf("leads: %t, error: %v, fatal: %t", leads, err, fatal)
		}
	}
}
