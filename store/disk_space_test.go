package store

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/store/wal"
)

// TestOutlook: what the next snapshot takes follows the data, and one that is being written
// needs room only for the rest.
func TestOutlook(t *testing.T) {
	var o sizeEstimate
	is := func(what string, want int64) {
		t.Helper()
		if got := o.next(); got != want {
			t.Errorf("%s: %d bytes, want %d", what, got, want)
		}
	}
	o.used.Store(1000)
	o.noteSnapshot(0, 1000)
	is("no data", 0)
	o.used.Store(5000)
	is("the first data", 4000)
	o.noteSnapshot(3000, 5000)
	is("after a snapshot", 3000)
	o.used.Store(6000)
	is("a fifth more", 4000)
	o.used.Store(2500)
	is("half of it", 1500)

	o.used.Store(5000)
	o.left.Store(o.next())
	o.writing(1000)
	is("a third is written", 2000)
	o.used.Store(5500)
	is("and the data has grown", 2500)
	o.writing(9000)
	is("it is larger than expected", 501)
}

// TestCrammed: where the next snapshot would soon not fit any more writes that may need memory are
// refused, if a snapshot would make the log shorter, and it is taken at once.
func TestCrammed(t *testing.T) {
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	disk := NewDisk(t.TempDir(), 0, 0, nil, nil, func(bool, int64) {})
	t.Cleanup(disk.Close)
	g, _ := openLonely(t, files, disk, 1000)
	g.Snapshots.mu.Lock()
	g.Snapshots.p.Saving = true // nobody else changes the figures
	g.Snapshots.mu.Unlock()

	op := func(name string) fsm.Op { return fsm.Op{Cmd: commandNamed(name), Args: [][]byte{[]byte(name)}} }
	refused := func(ops ...fsm.Op) bool { return g.Snapshots.noSpaceFor(&fsm.Unit{Ops: ops}) }
	g.Snapshots.logBytes.Store(250)
	if refused(op("SET")) {
		t.Error("there is room, and SET is refused")
	}
	g.sizeEstimate.noteSnapshot(1<<60, g.sizeEstimate.used.Load())
	disk.measure()
	if disk.Full() {
		t.Fatal("the disk is full")
	}
	for _, name := range []string{"SET", "EVAL", "RPUSH"} {
		if !refused(op(name)) || !refused(fsm.Op{Tx: []fsm.Op{op("DEL"), op(name)}}) {
			t.Errorf("the next snapshot doesn't fit, and %s is accepted", name)
		}
	}
	for _, name := range []string{"DEL", "UNLINK", "FLUSHALL", "EXPIRE", "LPOP", "GET"} {
		if refused(op(name)) || refused(fsm.Op{Tx: []fsm.Op{op(name)}}) {
			t.Errorf("%s is refused, which may free memory", name)
		}
	}
	if refused() {
		t.Error("what the leader does by itself is refused")
	}
	if !g.Snapshots.snapshotDue() {
		t.Error("no snapshot is due")
	}
	g.Snapshots.logBytes.Store(249)
	if refused(op("SET")) {
		t.Error("a snapshot would bring nothing, and SET is refused")
	}
}

// TestSnapshotsTakeTurns checks that shards write their snapshots concurrently if all fit on the
// disk, and otherwise one after another. A closed shard does not wait.
func TestSnapshotsTakeTurns(t *testing.T) {
	for room, together := range map[int64]int{-1: 1, 0: 3, 1: 3} {
		synctest.Test(t, func(t *testing.T) {
			disk, stopped, began := &Disk{turn: make(chan struct{}, 1)}, make(chan struct{}), make(chan func(), 3)
			disk.logRoom.Store(room)
			for range 3 {
				go func() { began <- (&Snapshots{disk: disk, stopped: stopped}).takeTurn() }()
			}
			expect := func(when string, want int) {
				if synctest.Wait(); len(began) != want {
					t.Errorf("with %d bytes to spare, %d snapshots run %s, want %d", room, len(began), when, want)
				}
			}
			expect("at first", together)
			(<-began)()
			expect("after one has ended", min(together, 2))
			close(stopped)
			expect("after Close", 2)
		})
	}
}

// TestSnapshotForcesTurn checks when a large snapshot stops waiting for those of other replicas.
func TestSnapshotForcesTurn(t *testing.T) {
	const threshold, usual = staggeredBytes, busyLogs * staggeredBytes
	for _, c := range []struct {
		requested      bool
		logBytes, room int64
		waited         time.Duration
		forced         bool
	}{
		{false, forceAt * usual, usual, longestStagger(staggeredBytes), false},
		{true, 0, usual, 0, true},
		{false, forceAt*usual + 1, usual, 0, true},
		{false, 0, usual - 1, 0, true},
		{false, 0, usual, longestStagger(staggeredBytes) + 1, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			sn := &Snapshots{state: &shardState{}, disk: &Disk{}, estimate: &sizeEstimate{}, threshold: threshold}
			sn.turn = func(force bool) (func(), bool) { return nil, force }
			sn.estimate.size.Store(staggeredBytes)
			sn.logBytes.Store(c.logBytes)
			sn.disk.logRoom.Store(c.room)
			sn.stagger(false)
			time.Sleep(c.waited)
			if _, forced := sn.stagger(c.requested); forced != c.forced {
				t.Errorf("%+v: forced is %v", c, forced)
			}
		})
	}
}

// fixedRoom is a log that accepts so many more bytes.
type fixedRoom struct {
	raft.LogStore
	room int64
}

func (l fixedRoom) Room() int64 { return l.room }

// TestShortages checks which batches each shortage refuses, whether it is of this node's disk or of
// a majority, and that queued requests are checked again.
func TestShortages(t *testing.T) {
	grows, frees, internal := opOf("SET k v"), opOf("DEL k"), fsm.Tick()
	deletion := func(bytes int) []fsm.Op {
		return []fsm.Op{opOf("DEL k" + strings.Repeat("k", bytes-unitBytes(unitOf("DEL k"))))}
	}
	for _, c := range []struct {
		ops  []fsm.Op
		from Shortage // The least one that refuses it.
	}{
		{[]fsm.Op{grows}, Short},
		{[]fsm.Op{frees, grows}, Short},
		{deletion(lastEntries/4 + 1), Short},
		{deletion(lastEntries / 4), Spent},
		{[]fsm.Op{frees}, Spent},
		{[]fsm.Op{internal}, Spent + 1},
	} {
		for local, room := range map[Shortage]int64{Enough: 0, Short: lastEntries, Spent: lastEntries - 1} {
			for majority := range Spent + 1 {
				sn := &Snapshots{disk: &Disk{started: time.Now().Add(time.Hour)}, logStore: fixedRoom{room: room}, estimate: &sizeEstimate{}}
				sn.disk.full.Store(local != Enough)
				sn.estimate.majority.Store(int32(majority))
				u := &fsm.Unit{Ops: c.ops}
				q, unlock := &request{unit: u, done: make(chan error, 1)}, &request{unit: u, position: &queuePosition{always: true}}
				kept := sn.dropTooLate([]*request{q, unlock})
				refused := len(q.done) == 1 && <-q.done == ErrNoSpace
				if refused != (max(local, majority) >= c.from) || refused == slices.Contains(kept, q) || !slices.Contains(kept, unlock) {
					t.Errorf("%d operations, shortages %d and %d: refused is %v, and %d are kept", len(c.ops), local, majority, refused, len(kept))
				}
			}
		}
	}
}

// TestFullDiskGetsOldSegments: segments of which other groups need a little are given up when the disk is full, though nobody writes any more.
func TestFullDiskGetsOldSegments(t *testing.T) {
	dir := t.TempDir()
	w, err := wal.Open(dir, wal.Options{SegmentBytes: 1 << 20})
	must(t, err)
	t.Cleanup(func() { must(t, w.Close()) })
	segments := func() int {
		names, err := filepath.Glob(filepath.Join(dir, "*.log"))
		must(t, err)
		return len(names)
	}
	quiet, ended, last := w.Group(2), w.Group(3), uint64(0)
	for segments() < 3 {
		last++
		must(t, quiet.StoreLog(&raft.Log{Index: last, Term: 1, Data: make([]byte, 10<<10)}))
		must(t, ended.StoreLog(&raft.Log{Index: last, Term: 1, Data: make([]byte, 50<<10)}))
	}
	must(t, w.Drop(3))
	if n := segments(); n != 3 {
		t.Fatalf("%d segments while there is room: nothing is worth copying", n)
	}

	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	files.Log = w.Group(1)
	disk := NewDisk(dir, 0, 1<<60, nil, nil, func(bool, int64) {})
	t.Cleanup(disk.Close)
	openLonely(t, files, disk, 0)
	waitUntil(t, "one segment is left", func() bool { return segments() == 1 })
	for index := range last {
		var entry raft.Log
		if err := quiet.GetLog(index+1, &entry); err != nil || len(entry.Data) != 10<<10 {
			t.Errorf("entry %d has %d bytes: %v", index+1, len(entry.Data), err)
		}
	}
}
