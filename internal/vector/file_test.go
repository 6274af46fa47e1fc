package vector

import (
	"bytes"
	"slices"
	"testing"

	"github.com/zeebo/xxh3"
)

func (f *fixture) saved() []byte {
	var file bytes.Buffer
	if err := f.Save(&file); err != nil {
		f.t.Fatal(err)
	}
	return file.Bytes()
}

// refill returns a new index with the vectors in another order, some replaced by new ones.
func (f *fixture) refill(replaced int) *fixture {
	next := newFixture(f.t, f.store.Params, f.rng.Uint64())
	next.addRandom(replaced)
	for _, i := range f.rng.Perm(len(f.ids))[replaced:] {
		next.add(f.blobs[f.ids[i]])
	}
	return next
}

func (f *fixture) restart(replaced int) *fixture {
	next := f.refill(replaced)
	if err := next.Load(bytes.NewReader(f.saved())); err != nil {
		f.t.Fatal(err)
	}
	return next
}

func TestRestart(t *testing.T) {
	f := builtFixture(t, graphParams, 1200)
	for range 50 {
		f.add(f.blobs[f.pick()])
	}
	f.settle()
	if same := f.restart(0); same.Work() || same.Changes() != 0 {
		t.Error("an unchanged index needs work or saving after Load")
	}
	f.removeRandom(20) // leaves tombstones
	f.settle()
	for _, replaced := range []int{0, 100, 600, 1150} {
		next := f.restart(replaced)
		if n := next.Pending(); n < replaced || n > 2*replaced {
			t.Errorf("%d vectors are pending after %d were replaced", n, replaced)
		}
		next.wantRecall(0.95, nil)
		next.settle()
		next.wantRecall(0.95, nil)
		next.wantSelfHits()
	}
}

func TestInvalidFileChangesNothing(t *testing.T) {
	f := builtFixture(t, graphParams, 20)
	file, next := f.saved(), f.refill(0)
	reject := func(file []byte) {
		t.Helper()
		if next.Load(bytes.NewReader(file)) == nil || next.Pending() != 20 || next.graph.size.Load() != 0 {
			t.Fatalf("Load accepts %x", file)
		}
	}
	for i := range file {
		damaged := slices.Clone(file)
		damaged[i] ^= 1 << f.rng.IntN(8)
		reject(damaged)
		reject(file[:i])
	}
	other := graphParams
	other.Metric = IP
	reject(builtFixture(t, other, 20).saved())
	if f.Load(bytes.NewReader(file)) == nil {
		t.Error("Load overwrites a graph")
	}
}

// FuzzLoad gives files a valid checksum, so that their structure is what Load has to check.
func FuzzLoad(fuzz *testing.F) {
	p := Params{Dim: 4, Graph: true, M: 2, EFConstruction: 4}
	f := builtFixture(fuzz, p, 30)
	file := f.saved()
	for range 100 {
		body := slices.Clone(file[:len(file)-8])
		body[4*f.rng.IntN(len(body)/4)] = byte(f.rng.IntN(32))
		fuzz.Add(body)
	}
	fuzz.Fuzz(func(t *testing.T, body []byte) {
		next := newFixture(t, p, 1)
		next.addRandom(27)
		if next.Load(bytes.NewReader(le.AppendUint64(slices.Clip(body), xxh3.Hash(body)))) != nil {
			return
		}
		next.removeRandom(5)
		next.settle()
		if hits := next.Query(next.random()).Nearest(5, 5, nil, nil); len(hits) != 5 {
			t.Errorf("got %v, want 5 hits", hits)
		}
	})
}
