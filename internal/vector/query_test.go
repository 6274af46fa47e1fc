package vector

import (
	"bytes"
	"io"
	"math"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
)

// atStep returns a step callback that runs pause during its nth call.
func atStep(n int, pause func()) func() bool {
	return func() bool {
		if n--; n == 0 {
			pause()
		}
		return true
	}
}

func TestSearchLimits(t *testing.T) {
	f := builtFixture(t, graphParams, 200)
	q, steps := f.Query(f.random()), 0
	if hits := q.Nearest(5, 20, nil, func() bool { steps++; return steps < 7 }); hits != nil || steps != 7 {
		t.Errorf("got %v after %d steps, want nothing after 7", hits, steps)
	}
	if hits := q.Nearest(math.MaxInt, -1, nil, nil); !slices.Equal(hits, f.exact(q, 200, nil)) {
		t.Errorf("an unlimited search returns %v", hits)
	}
}

func TestVectorLinkedDuringSearchIsFound(t *testing.T) {
	// The graph is so poor that only the scan of the pending vectors finds them reliably.
	f := builtFixture(t, Params{Dim: 32, Graph: true, M: 2, EFConstruction: 1}, 300)
	for n := 1; n < 40; n++ {
		f.addRandom(10)
		id := f.add(f.random())
		hits := f.Query(f.blobs[id]).Nearest(2, 2, nil, atStep(n, f.settle))
		if hits[0].ID != id || hits[1].ID == id {
			t.Fatalf("linked at step %d: got %v, want %d once", n, hits, id)
		}
	}
}

func TestRemovalDuringSearch(t *testing.T) {
	for n := 1; n < 60; n += 8 {
		f := builtFixture(t, graphParams, 300)
		q := f.Query(f.random())
		hits := q.Nearest(10, 10, nil, atStep(n, func() {
			for _, h := range f.exact(q, 150, nil) {
				f.remove(h.ID)
			}
			for f.Work() {
			}
		}))
		if len(hits) != 10 || slices.ContainsFunc(hits, func(h Hit) bool { return f.blobs[h.ID] == nil }) {
			t.Fatalf("removed at step %d: got %v", n, hits)
		}
		f.settle()
	}
}

func TestConcurrentUse(t *testing.T) {
	p := graphParams
	p.Dim = 256
	f := builtFixture(t, p, 300)
	file := f.saved()
	f = f.refill(0)
	permanent := map[ID][]byte{}
	for _, id := range f.ids[:20] {
		permanent[id] = f.blobs[id]
	}
	f.ids = f.ids[20:]

	var wg sync.WaitGroup
	var searches, misses atomic.Int64
	wg.Go(func() {
		err := f.Load(bytes.NewReader(file))
		for i := 0; !f.closed.Load(); i++ {
			if err != nil {
				t.Error(err)
			}
			if err = nil; i%500 == 0 {
				err = f.Save(io.Discard)
			}
			f.Work()
			runtime.Gosched()
		}
	})
	for range 3 {
		wg.Go(func() {
			for !f.closed.Load() {
				for id, blob := range permanent {
					hits := f.Query(blob).Nearest(5, 32, nil, func() bool { runtime.Gosched(); return true })
					if searches.Add(1); !containsID(hits, id) && !f.closed.Load() {
						misses.Add(1)
					}
				}
			}
		})
	}
	for range 600 {
		f.removeRandom(2)
		f.addRandom(1)
		f.add(f.blobs[f.pick()])
		for f.Pending() > 10 {
			runtime.Gosched()
		}
	}
	f.Close()
	wg.Wait()
	// The graph is approximate, and its shape depends on the scheduler.
	if t.Logf("%d of %d searches missed", misses.Load(), searches.Load()); misses.Load() > 3+searches.Load()/20 {
		t.Fail()
	}
}
