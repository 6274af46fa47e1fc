package wal

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/seeds"
)

// flip returns the disk as it is later, when all has reached it, with one bit of a file changed.
func (d *disk) flip(name string, bit int) *disk {
	n := d.killed()
	i := n.dir[name]
	i.cache[bit/8] ^= 1 << (bit % 8)
	i.stable = slices.Clone(i.cache)
	clear(i.dirty)
	return n
}

// endings are the ways in which a process can leave its log.
var endings = map[string]func(t *testing.T, x *run) *disk{
	"closed": func(t *testing.T, x *run) *disk {
		if err := x.w.Close(); err != nil {
			t.Fatal(err)
		}
		return x.d.killed()
	},
	"killed": func(t *testing.T, x *run) *disk {
		d := x.d.killed()
		_ = x.w.Close()
		return d
	},
	"without power, after a pause": func(t *testing.T, x *run) *disk {
		poll.True(t, 20*time.Second, "the end of the log is marked", func() bool {
			x.w.mu.Lock()
			done := !x.w.lacksEndLocked() && !x.w.writing
			x.w.mu.Unlock()
			return done
		})
		d := x.d.afterPowerFailure(rand.New(rand.NewPCG(1, 1)))
		d.dir[syncedName] = &inode{cache: make([]byte, 8), stable: make([]byte, 8), dirty: map[int64][][]byte{}}
		_ = x.w.Close()
		return d
	},
}

// TestFlippedBits changes each bit of a log in turn, however it was left, and the mark beside it. Either all
// that was synced is still there, or the log says that it is damaged; Repair then leaves what was in front
// of the damage, and a log that goes on.
func TestFlippedBits(t *testing.T) {
	for ending, end := range endings {
		t.Run(ending, func(t *testing.T) {
			x := &run{d: newDisk(true), now: model{}}
			idle := time.Hour
			if strings.HasPrefix(ending, "without power") {
				idle = time.Millisecond
			}
			var err error
			if x.w, err = Open("dir", Options{SegmentBytes: 2 << 10, fs: x.d, spares: 1, idle: idle}); err != nil {
				t.Fatal(err)
			}
			for i := range uint64(4) {
				for g := range uint32(2) {
					e := entry(i+1, 1, 40)
					if err := x.w.Group(g).StoreLog(e); err != nil {
						t.Fatal(err)
					}
					x.now[g] = append(x.now[g], e)
				}
			}
			d := end(t, x)
			if err := x.now.compareOn(d); err != nil {
				t.Fatalf("before anything is changed: %v", err)
			}
			found := 0
			for _, name := range slices.Sorted(maps.Keys(d.dir)) {
				if strings.HasPrefix(name, sparePrefix) {
					continue
				}
				for bit := range 8 * len(d.dir[name].cache) {
					if testing.Short() && bit%3 != 0 { // That still changes every byte.
						continue
					}
					flipped := d.flip(name, bit)
					err := x.now.compareOn(flipped)
					var damage *DamageError
					if err == nil {
						continue
					}
					if !errors.As(err, &damage) {
						t.Fatalf("bit %d of %s: %v", bit, name, err)
					}
					if found++; bit%29 == 0 { // it takes longer
						if err := x.now.repaired(flipped); err != nil {
							t.Fatalf("bit %d of %s, repaired: %v", bit, name, err)
						}
					}
				}
			}
			if found == 0 {
				t.Error("no damage was found")
			}
		})
	}
}

// TestRepairCrash has the power fail at each step of a repair: the next one finishes it.
func TestRepairCrash(t *testing.T) {
	x := &run{d: newDisk(true), now: model{}}
	var err error
	if x.w, err = Open("dir", Options{SegmentBytes: 2 << 10, fs: x.d, spares: 1, idle: time.Hour}); err != nil {
		t.Fatal(err)
	}
	for i := range uint64(9) { // three segments
		e := entry(i+1, 1, 40)
		if err := x.w.Group(1).StoreLog(e); err != nil {
			t.Fatal(err)
		}
		x.now[1] = append(x.now[1], e)
	}
	if err := x.w.Close(); err != nil {
		t.Fatal(err)
	}
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 1))
	for _, c := range []struct {
		segment uint64
		at      int // byte
	}{{1, 8}, {1, align + batchHead}, {1, 3*align + batchHead}, {4, 8}, {4, 2 * align}, {7, 8}, {7, 3 * align}} {
		damaged := x.d.flip(strings.TrimPrefix(segmentPath("", c.segment), "/"), 8*c.at)
		var damage *DamageError
		if err := x.now.compareOn(damaged); !errors.As(err, &damage) {
			t.Fatalf("%+v: %v", c, err)
		}
		for step := 1; ; step++ {
			d := damaged.killed()
			d.crashAt = step
			_, err := repair(d, "dir", func(*WAL) error { return nil })
			if err == nil && !d.down {
				break
			}
			if err := x.now.repaired(d.afterPowerFailure(r)); err != nil {
				t.Fatalf("%+v, step %d: %v", c, step, err)
			}
		}
	}
}

// compareOn returns how the log on a disk differs from the model.
func (m model) compareOn(d *disk) error {
	w := reader(d, "dir")
	if err := w.load(); err != nil {
		return err
	}
	return m.compare(w)
}

// repaired returns an error unless a damaged log can be repaired, has a beginning of the model then, and
// takes entries that are there after it was closed.
func (m model) repaired(d *disk) error {
	kept, err := repair(d, "dir", func(w *WAL) error { return m.begins(w) })
	if err != nil {
		return err
	}
	for _, name := range kept {
		if d.dir[strings.TrimPrefix(name, "dir/")] == nil {
			return fmt.Errorf("%s isn't there", name)
		}
	}
	for range 2 {
		w, err := Open("dir", Options{SegmentBytes: 2 << 10, fs: d, spares: 1, idle: time.Hour})
		if err != nil {
			return err
		}
		if err := m.begins(w); err != nil {
			return err
		}
		l := w.Group(1)
		last, _ := l.LastIndex()
		if last < uint64(len(m[1])) {
			err = l.StoreLog(m[1][last])
		}
		if err := errors.Join(err, w.Close()); err != nil {
			return err
		}
		d = d.killed()
	}
	return nil
}

// begins returns an error unless the log has a beginning of the model.
func (m model) begins(w *WAL) error {
	part := model{}
	for g, logs := range m {
		last, err := w.Group(g).LastIndex()
		if err != nil || last > uint64(len(logs)) {
			return fmt.Errorf("group %d ends at %d: %w", g, last, err)
		}
		if last > 0 {
			part[g] = logs[:last]
		}
	}
	return part.compare(w)
}

// TestUnsyncedEnd: a batch that was never synced is forgotten, also beside a mark and an empty batch.
func TestUnsyncedEnd(t *testing.T) {
	x := &run{d: newDisk(false), policy: EverySecond}
	if err := x.open(); err != nil {
		t.Fatal(err)
	}
	l := x.w.Group(1)
	for i := range uint64(3) {
		if err := l.StoreLog(entry(i+1, 1, 10)); err != nil {
			t.Fatal(err)
		}
		if i == 0 {
			if err := x.w.SetSync(EverySecond); err != nil {
				t.Fatal(err)
			}
		}
	}
	x.w.mu.Lock()
	off := x.w.segments[0].end - align // of the last batch
	x.w.mu.Unlock()
	d := x.d.killed()
	_ = x.w.Close()
	x.d = d.flip("0000000000000001.log", 8*int(off+batchHead))
	if err := x.open(); err != nil {
		t.Fatal(err)
	}
	defer x.w.Close()
	if last, _ := x.w.Group(1).LastIndex(); last != 2 {
		t.Errorf("the log ends at %d, want 2", last)
	}
}

// TestOlderMark: a mark from before an earlier version has used the log says nothing, and a log that
// begins anew doesn't believe one that was left.
func TestOlderMark(t *testing.T) {
	x := &run{d: newDisk(false)}
	store := func(from, to uint64) {
		t.Helper()
		if err := x.open(); err != nil {
			t.Fatal(err)
		}
		for i := from; i <= to; i++ {
			if err := x.w.Group(1).StoreLog(&raft.Log{Index: i, Term: 1}); err != nil {
				t.Fatal(err)
			}
		}
		if err := x.w.Close(); err != nil {
			t.Fatal(err)
		}
	}
	store(1, 3)
	old := x.d.dir[syncedName].copy(map[*inode]*inode{})
	store(4, 6)
	newer := x.d.dir[syncedName]
	x.d.dir[syncedName] = old
	store(7, 7)
	for name := range x.d.dir {
		if strings.HasSuffix(name, segmentSuffix) {
			delete(x.d.dir, name)
		}
	}
	x.d.dir[syncedName] = newer
	store(1, 1)
	store(2, 2)
}

// slowFlushes is a disk whose flushes take the given time.
type slowFlushes struct {
	*disk
	flush time.Duration
}

// slowlyFlushed is a file of slowFlushes.
type slowlyFlushed struct {
	file
	flush time.Duration
}

func (s slowFlushes) create(path string, size int64, direct bool) (file, error) {
	f, err := s.disk.create(path, size, direct)
	return slowlyFlushed{f, s.flush}, err
}

func (s slowFlushes) open(path string) (file, error) {
	f, err := s.disk.open(path)
	return slowlyFlushed{f, s.flush}, err
}

func (f slowlyFlushed) Datasync() error {
	time.Sleep(f.flush)
	return f.file.Datasync()
}

// TestEndMarkerWaitsOnSlowDisk checks, in simulated time, when the end marker follows a batch.
func TestEndMarkerWaitsOnSlowDisk(t *testing.T) {
	for flush, pause := range map[time.Duration]time.Duration{
		time.Millisecond: idleTime, 100 * time.Millisecond: 800 * time.Millisecond, time.Second: longestIdle,
	} {
		synctest.Test(t, func(t *testing.T) {
			w, err := Open("dir", Options{SegmentBytes: crashSegment, fs: slowFlushes{newDisk(false), flush}})
			if err != nil {
				t.Fatal(err)
			}
			defer w.Close()
			time.Sleep(time.Minute) // The log is idle after its start.
			if err := w.Group(1).StoreLog(entry(1, 1, 10)); err != nil {
				t.Fatal(err)
			}
			marked := func(after time.Duration) bool {
				time.Sleep(after)
				w.mu.Lock()
				defer w.mu.Unlock()
				return !w.lacksEndLocked()
			}
			if marked(pause+flush-time.Millisecond) || !marked(2*time.Millisecond) {
				t.Errorf("with %v per flush, the marker was not begun after %v", flush, pause)
			}
		})
	}
}
