package store

import (
	"bytes"
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/fsm"
)

// TestSnapshotDue: the next snapshot waits for as much log as the last one was large, also
// when that was before the start.
func TestSnapshotDue(t *testing.T) {
	for _, keys := range []int{0, 10, 5000} {
		files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
		must(t, err)
		if keys > 0 {
			aSnapshot(t, files.Snapshots, 5, keys)
		}
		disk := NewDisk(t.TempDir(), 0, 0, nil, nil, func(bool, int64) {})
		t.Cleanup(disk.Close)
		g, _ := openLonely(t, files, disk, 1000)
		limit := max(g.newestSnapshotSize(), 1000)
		if (keys == 5000) != (limit > 1000) {
			t.Fatalf("a snapshot of %d keys has %d bytes", keys, g.newestSnapshotSize())
		}
		for log, due := range map[int64]bool{0: false, limit - 1: false, limit: true} {
			if g.Snapshots.logBytes.Store(log); g.Snapshots.snapshotDue() != due {
				t.Errorf("%d keys, a snapshot of %d bytes, %d of log: due %v", keys, g.newestSnapshotSize(), log, !due)
			}
		}
		// Soon after one that took long there is none, unless the log has become long.
		again := func(at time.Time) {
			g.Snapshots.mu.Lock()
			defer g.Snapshots.mu.Unlock()
			g.Snapshots.again = at
		}
		again(time.Now().Add(time.Hour))
		for log, due := range map[int64]bool{limit: limit >= 4000, 3999: false, max(limit, 4000): true} {
			if g.Snapshots.logBytes.Store(log); g.Snapshots.snapshotDue() != due {
				t.Errorf("%d keys, soon after a snapshot of %d bytes, %d of log: due %v", keys, g.newestSnapshotSize(), log, !due)
			}
		}
		// Where there is hardly room for another one it is due early, and soon after the last, but
		// not soon after one that failed, unless there is room by now.
		disk.SetMinFree(1 << 60)
		for log, due := range map[int64]bool{249: false, 250: true} {
			if g.Snapshots.logBytes.Store(log); g.Snapshots.snapshotDue() != due {
				t.Errorf("%d keys, little room, %d of log: due %v", keys, log, !due)
			}
		}
		g.Snapshots.logBytes.Store(250)
		g.Snapshots.mu.Lock()
		g.Snapshots.p.LastErr = unix.ENOSPC
		g.Snapshots.mu.Unlock()
		if !g.Snapshots.snapshotDue() {
			t.Errorf("%d keys, room for a snapshot after one that failed: not due", keys)
		}
		g.sizeEstimate.noteSnapshot(1<<60, g.sizeEstimate.used.Load())
		if g.Snapshots.snapshotDue() {
			t.Errorf("%d keys, little room, soon after a snapshot that failed: due", keys)
		}
		g.Snapshots.logBytes.Store(0)
	}
}

// TestResetStats: CONFIG RESETSTAT sets all counters to zero that INFO stats shows of a group's data.
func TestResetStats(t *testing.T) {
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	disk := NewDisk(t.TempDir(), 0, 0, nil, nil, func(bool, int64) {})
	t.Cleanup(disk.Close)
	g, _ := openLonely(t, files, disk, 1000)
	var counters map[string]*atomic.Int64
	g.View(func(m *fsm.Machine) {
		counters = map[string]*atomic.Int64{"keyspace_hits": &m.Stats.Hits, "keyspace_misses": &m.Stats.Misses, "expired_keys": &m.Stats.Expired,
			"expired_fields": &m.Stats.ExpiredFields, "evicted_keys": &m.Stats.Evicted, "lazyfreed_objects": &m.Stats.LazyFreed}
	})
	for _, n := range counters {
		n.Store(1)
	}
	g.Snapshots.ResetStats()
	for name, n := range counters {
		if n.Load() != 0 {
			t.Errorf("%s is %d", name, n.Load())
		}
	}
}

// heldSnapshots hold a snapshot's first write up.
type heldSnapshots struct {
	raft.SnapshotStore
	hold       atomic.Bool
	began, let chan struct{}
	writes     atomic.Int64
}

func (h *heldSnapshots) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, entry uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := h.SnapshotStore.Create(v, index, term, c, entry, t)
	return heldSink{sink, h}, err
}

type heldSink struct {
	raft.SnapshotSink
	h *heldSnapshots
}

func (s heldSink) Write(b []byte) (int, error) {
	if s.h.hold.Load() && s.h.writes.Add(1) == 1 {
		close(s.h.began)
		<-s.h.let
	}
	return s.SnapshotSink.Write(b)
}

// TestCloseWhileSaving: a snapshot under way doesn't hold Close up until it is complete.
func TestCloseWhileSaving(t *testing.T) {
	dir := t.TempDir()
	files, err := OpenFiles(dir, false, hclog.NewNullLogger())
	must(t, err)
	h := &heldSnapshots{SnapshotStore: files.Snapshots, began: make(chan struct{}), let: make(chan struct{})}
	files.Snapshots = h
	addr, mem := raft.NewInmemTransport("")
	g, err := OpenGroup(GroupOptions{Machine: fsm.Options{Databases: 1},
		Replica: ReplicaOptions{Group: 1, NodeID: "a", Files: files, Transport: lonely{mem}, Logger: hclog.NewNullLogger()}})
	must(t, err)
	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	waitUntil(t, "the group serves", func() bool { return g.Serving() != 0 })
	_, err = g.Import(bytes.NewReader(rdbOf(t, 50000)), false)
	must(t, err)
	must(t, g.Propose(&fsm.Unit{})) // something new to save
	h.hold.Store(true)
	saved, closed := make(chan error, 1), make(chan error, 1)
	// Both end with what they do.
	go func() { saved <- g.Snapshots.Save() }()
	<-h.began
	go func() { closed <- g.Close() }()
	<-g.stopped
	close(h.let)
	if err := <-saved; err == nil {
		t.Error("the snapshot is complete")
	}
	must(t, <-closed)
	if n := h.writes.Load(); n > 2 {
		t.Errorf("it was written to %d times", n)
	}
	if left, err := filepath.Glob(filepath.Join(dir, snapshotDir, "*"+unfinished)); err != nil || len(left) > 0 {
		t.Errorf("%q is left: %v", left, err)
	}
}

// fullSnapshots find out after a while that there is no room.
type fullSnapshots struct{ raft.SnapshotStore }

func (fullSnapshots) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	time.Sleep(50 * time.Millisecond)
	return nil, unix.ENOSPC
}

// TestSnapshotFails: what takes long and fails isn't tried again at once.
func TestSnapshotFails(t *testing.T) {
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	files.Snapshots = fullSnapshots{files.Snapshots}
	g, addr := openLonely(t, files, nil, 1<<40)
	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	waitUntil(t, "the group serves", func() bool { return g.Serving() != 0 })
	must(t, g.Propose(&fsm.Unit{}))
	g.Snapshots.logBytes.Store(1 << 40)
	if !g.Snapshots.snapshotDue() {
		t.Fatal("no snapshot is due")
	}
	for err = g.Snapshots.Save(); errors.Is(err, ErrSaving); err = g.Snapshots.Save() {
		time.Sleep(time.Millisecond)
	}
	if err == nil {
		t.Fatal("there was room")
	}
	if g.Snapshots.snapshotDue() {
		t.Error("the next is due at once")
	}
	waitUntil(t, "the next is due", g.Snapshots.snapshotDue)
}
