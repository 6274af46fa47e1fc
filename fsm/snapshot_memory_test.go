package fsm

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestAbortedSnapshot checks that an abort affects neither the state nor another snapshot.
func TestAbortedSnapshot(t *testing.T) {
	checks, options := 0, plain
	options.Room = func(int64) bool { return true }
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

// afterUnlock is a lock that runs a function whenever it is released.
type afterUnlock func()

func (afterUnlock) Lock()     {}
func (f afterUnlock) Unlock() { f() }

// TestSnapshotOfStringTooLargeToCopy checks that only a change to that string aborts the snapshot.
func TestSnapshotOfStringTooLargeToCopy(t *testing.T) {
	const size = 1 << 20
	options := plain
	options.Room = func(int64) bool { return true }
	options.Spare = func(bytes int64) int64 { return size/2 - bytes }
	m, key := New(options), []byte("large")
	slot := hashslot.Of(key)
	m.ks.Set(0, slot, key, keyspace.NewText([]byte(strings.Repeat("x", size))), false)
	m.ks.Settle()
	same(t, restore(t, snapshot(t, m)), m)

	s := m.BeginSnapshot()
	defer s.Release()
	_, err := s.WriteTo(io.Discard, afterUnlock(func() {
		if s.next > int(slot) {
			m.ks.Modify(0, slot, m.ks.DB(0).Find(slot, key))
			m.ks.Settle()
		}
	}))
	if !errors.Is(err, ErrSnapshotMemory) {
		t.Errorf("got %v, want %v", err, ErrSnapshotMemory)
	}
}
