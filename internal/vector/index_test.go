package vector

import (
	"errors"
	"io"
	"runtime"
	"testing"
	"time"

	"github.com/quorate/quorate/test/poll"
)

func TestWithoutWorker(t *testing.T) {
	for _, p := range []Params{{Dim: 5}, graphParams} {
		f := newFixture(t, p, 1)
		f.addRandom(300)
		full := f.MemUsage()
		for range 10 {
			if f.removeRandom(150); f.MemUsage() != full/2 {
				t.Fatalf("MemUsage = %d, want %d", f.MemUsage(), full/2)
			}
			f.addRandom(150)
		}
		f.wantRecall(1, nil)
		if slots := f.store.slots.Load(); slots != 300 {
			t.Errorf("300 vectors use %d slots", slots)
		}
	}
}

func TestTrimmingReturnsPagesAndKeepsLiveVectors(t *testing.T) {
	f := newFixture(t, Params{Type: Uint8, Dim: 3001}, 1)
	source := arbitraryBlob(f.rng, Uint8, 6000)
	for range 3 {
		for i := range 2000 {
			f.add(source[i:][:3001])
		}
		full := f.store.memory.held.Load()
		f.removeRandom(f.Len() - 20)
		f.settle()
		if held := f.store.memory.held.Load(); offHeap && held >= full/2 {
			t.Errorf("the index still holds %d of %d bytes", held, full)
		}
		for id, blob := range f.blobs {
			if !f.Equal(id, blob) || f.Equal(id, source[2500:][:3001]) {
				t.Fatalf("vector %d has changed", id)
			}
		}
	}
}

func TestCloseDuringSearch(t *testing.T) {
	p := graphParams
	p.Dim = 4096
	f := builtFixture(t, p, 50)
	blob := f.random()
	q := f.Query(blob)
	if hits := q.Nearest(5, 5, func(ID) bool { f.Close(); return true }, nil); hits != nil {
		t.Errorf("got %v from a closed index", hits)
	}
	for f.store.memory.held.Load() != 0 {
		runtime.Gosched()
	}
	f.Remove(f.Add(blob))
	q.Distance(40)
	if f.Work() || f.Equal(0, blob) || f.MemUsage() != 0 || q.Nearest(1, 1, nil, nil) != nil ||
		!errors.Is(f.Save(io.Discard), ErrClosed) {
		t.Error("the closed index is still active")
	}
}

func TestDroppedIndexIsReleased(t *testing.T) {
	x := New(Params{Dim: 1 << 15})
	x.Add(make([]byte, 4<<15))
	m := x.store.memory
	poll.True(t, time.Minute, "the memory of the index is released", func() bool {
		runtime.GC()
		return m.held.Load() == 0
	})
}
