package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// TestAbortedSnapshot checks that an abort affects neither the state nor another snapshot.
func TestAbortedSnapshot(t *testing.T) {
	checks, options := 0, plain
	options.Spare = func(int64) int64 {
		if checks--; checks == 0 {
			return -1
		}
		return 0
	}
	w, m, reference := newWorkload(t, true), New(options), New(plain)
	for round := range 6 {
		want := snapshot(t, reference)
		aborted, other := m.BeginSnapshot(), m.BeginSnapshot()
		for checks = 1 + 101*round; checks > 0; {
			w.apply(t, reference, m)
		}
		if aborted.err == nil {
			aborted, other = other, aborted
		}
		var got bytes.Buffer
		if _, err := other.WriteTo(&got, &sync.Mutex{}); err != nil || !bytes.Equal(got.Bytes(), want) {
			t.Fatalf("the other snapshot differs: %v", err)
		}
		other.Release()
		for range 100 { // The keyspace now frees what the aborted snapshot has shared.
			w.apply(t, reference, m)
		}
		if _, err := aborted.WriteTo(io.Discard, &sync.Mutex{}); !errors.Is(err, ErrSnapshotMemory) {
			t.Fatalf("got %v, want %v", err, ErrSnapshotMemory)
		}
		aborted.Release()
		same(t, m, reference)
	}
}

// TestSnapshotAsksForItsMemory runs writes on large values with and without an open snapshot. The
// snapshot must have asked for what the write allocates because of it, or the process could run out
// of memory before the snapshot is aborted.
func TestSnapshotAsksForItsMemory(t *testing.T) {
	var asked int64
	options := plain
	options.Room = func(int64) bool { return true }
	options.Spare = func(bytes int64) int64 { asked += bytes; return 0 }
	with, without := &writeBench{m: New(options)}, &writeBench{m: New(options)}
	allocated := func(x *writeBench, line string) int64 {
		var before, after runtime.MemStats
		x.units = nil
		x.unit(line, "", 0)
		runtime.ReadMemStats(&before)
		x.apply(true)
		runtime.ReadMemStats(&after)
		if reply := x.units[0].Reply.Buf; reply[0] == '-' {
			t.Fatalf("%.80s: %s", line, reply)
		}
		return int64(after.TotalAlloc - before.TotalAlloc)
	}
	// repeat joins a format for the numbers below n, in the given steps.
	repeat := func(format string, n, step int) string {
		var b []byte
		for i := 0; i < n; i += step {
			b = fmt.Appendf(b, format, i)
		}
		return string(b)
	}
	const n = 40_000
	for _, line := range []string{
		"RPUSH l" + repeat(" %01000d a b", 4000, 1), "SADD t" + repeat(" m%d", n, 1), "HSET h" + repeat(" f%d v", n, 1),
		"ZADD z" + repeat(" %[1]d m%[1]d", n, 1), "SETRANGE s 2000000 x", "SETRANGE small 60000 x",
	} {
		allocated(with, line)
		allocated(without, line)
	}
	for _, c := range []struct {
		line   string
		narrow bool // It must not ask for as much as the whole value.
	}{
		{"LSET l 6000 x", true}, {"LPOP l", true}, {"LREM l 1 a", true}, {"LREM l -2000 a", false}, {"LREM l 0 b", false},
		{"SADD t new", true}, {"SPOP t", true}, {"SREM t" + repeat(" m%d", n, 100), false}, {"SPOP t 2000", false},
		{"HSET h f1 w", true}, {"HDEL h" + repeat(" f%d", n, 100), false},
		{"ZADD z 0.5 m9", true}, {"ZPOPMAX z 2000", false}, {"ZREMRANGEBYRANK z 0 2000", false},
		{"SETRANGE s 5 y", false}, {"SETRANGE small 5 y", true}, {"DEL s", false},
	} {
		s := with.m.BeginSnapshot()
		asked = 0
		cost := allocated(with, c.line) - allocated(without, c.line)
		const overhead = 32 << 10 // For the record of the slot. The allocator also rounds sizes up.
		if s.Release(); cost > asked+asked/8+overhead || c.narrow && asked > 1<<20 {
			t.Errorf("%.40s: the snapshot has cost %d bytes, and asked for %d", c.line, cost, asked)
		}
	}
}

// afterUnlock is a lock that runs a function whenever it is released.
type afterUnlock func()

func (afterUnlock) Lock()     {}
func (f afterUnlock) Unlock() { f() }

// TestSnapshotOfStringTooLargeToCopy checks that such a string is copied only if it changes.
func TestSnapshotOfStringTooLargeToCopy(t *testing.T) {
	const size = 1 << 20
	for later, wantErr := range map[int64]error{size / 2: ErrSnapshotMemory, 2 * size: nil} {
		spare, options := int64(size/2), plain
		options.Spare = func(bytes int64) int64 { return spare - bytes }
		m, key := New(options), []byte("large")
		slot := hashslot.Of(key)
		m.ks.Set(0, slot, key, keyspace.NewText([]byte(strings.Repeat("x", size))), false)
		m.ks.Settle()
		want := snapshot(t, m)
		same(t, restore(t, want), m)

		var got bytes.Buffer
		s := m.BeginSnapshot()
		_, err := s.WriteTo(&got, afterUnlock(func() {
			if e := m.ks.DB(0).Find(slot, key); s.large != nil {
				spare = later
				m.ks.Modify(0, slot, e)
				e.Str(nil)[size-1]++
				m.ks.Settle()
			}
		}))
		if s.Release(); !errors.Is(err, wantErr) || err == nil && !bytes.Equal(got.Bytes(), want) {
			t.Errorf("with %d spare bytes: got %v, want %v and the earlier value", later, err, wantErr)
		}
	}
}

// TestSnapshotOfOneLargeSlot changes keys on both sides of the walk's position in a slot.
func TestSnapshotOfOneLargeSlot(t *testing.T) {
	const keys = 5000
	r := rand.New(rand.NewPCG(seeds.New(t), 1))
	m, slot := New(plain), hashslot.Of([]byte("tag"))
	change := func(count int) {
		for range count {
			db, key := r.IntN(2), fmt.Append(nil, "{tag}", r.IntN(keys))
			switch e := m.ks.DB(db).Find(slot, key); {
			case e == nil:
				m.ks.Set(db, slot, key, keyspace.NewText(bytes.Repeat(key, 20)), false)
			case r.IntN(3) == 0:
				m.ks.Delete(db, slot, key)
			default:
				m.ks.Modify(db, slot, e)
				e.Str(nil)[0]++
			}
			m.ks.Settle()
		}
	}
	change(4 * keys)
	for _, quiet := range []int{0, 100} { // The first write may come after the walk has begun.
		var got bytes.Buffer
		want, s := snapshot(t, m), m.BeginSnapshot()
		_, err := s.WriteTo(&got, afterUnlock(func() {
			if s.walker.Len() > 2*batch {
				t.Errorf("one batch has %d bytes", s.walker.Len())
			}
			if s.next == int(slot) && s.pos >= quiet || quiet == 0 {
				change(500)
			}
		}))
		if s.Release(); err != nil || !bytes.Equal(got.Bytes(), want) {
			t.Errorf("the snapshot differs: %v", err)
		}
	}
}

// TestSnapshotDoesNotAllocateForEachSlot matters for FLUSHALL, which waits for a file of each shard.
func TestSnapshotDoesNotAllocateForEachSlot(t *testing.T) {
	m := New(plain)
	if n := testing.AllocsPerRun(1, func() { snapshot(t, m) }); n > hashslot.Count/10 {
		t.Errorf("a snapshot without keys makes %.0f allocations", n)
	}
}

// TestSnapshotOutlivesItsMachine installs a restored state while a snapshot of the old one is open.
func TestSnapshotOutlivesItsMachine(t *testing.T) {
	old, restored := New(plain), &writeBench{m: New(plain)}
	s := old.BeginSnapshot()
	restored.m.TakeOver(old)
	s.Release()
	restored.unit("SET k v", "", 0)
	restored.apply(true)
	if reply := string(restored.units[0].Reply.Buf); reply != "+OK\r\n" {
		t.Errorf("SET replied %q", reply)
	}
}
