package fsm

import (
	"bytes"
	"errors"
	"io"
	"sync"
	"testing"
)

// TestAbortedSnapshot checks that an abort affects neither the state nor another snapshot.
func TestAbortedSnapshot(t *testing.T) {
	checks, options := 0, plain
	options.Room = func(int64) bool { return true }
	options.Spare = func(int64) bool { checks--; return checks != 0 }
	w, m, reference := newWorkload(t, true), New(options), New(plain)
	for round := range 6 {
		want := snapshot(t, reference)
		aborted, other := m.BeginSnapshot(), m.BeginSnapshot().Still()
		for checks = 1 + round; checks > 0; {
			w.apply(t, reference, m)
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
