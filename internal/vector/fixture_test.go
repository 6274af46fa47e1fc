package vector

import (
	"math/rand/v2"
	"slices"
	"testing"
)

var graphParams = Params{Dim: 32, Graph: true, M: 8, EFConstruction: 48}

// A fixture is an index with a model of its contents and a seeded source of vectors.
type fixture struct {
	*Index
	t     testing.TB
	rng   *rand.Rand
	ids   []ID
	blobs map[ID][]byte
}

func newFixture(t testing.TB, p Params, seed uint64) *fixture {
	f := &fixture{Index: New(p), t: t, rng: rand.New(rand.NewPCG(seed, 1)), blobs: map[ID][]byte{}}
	t.Cleanup(f.Close)
	return f
}

func encode(t Type, values ...float64) (blob []byte) {
	for _, v := range values {
		blob, _ = t.Append(blob, v)
	}
	return blob
}

// random returns a vector from one of 16 clusters in 12 dimensions.
func (f *fixture) random() []byte {
	values, cluster := make([]float64, f.store.Dim), f.rng.IntN(16)
	for i := range min(12, len(values)) {
		values[i] = f.rng.NormFloat64() + float64(cluster>>i&1*6)
	}
	return encode(f.store.Type, values...)
}

func (f *fixture) add(blob []byte) ID {
	id := f.Add(blob)
	if f.blobs[id] != nil {
		f.t.Fatalf("Add returned the live ID %d", id)
	}
	f.ids, f.blobs[id] = append(f.ids, id), blob
	return id
}

func (f *fixture) addRandom(n int) {
	for range n {
		f.add(f.random())
	}
}

func (f *fixture) remove(id ID) {
	f.Remove(id)
	i := slices.Index(f.ids, id)
	f.ids = slices.Delete(f.ids, i, i+1)
	delete(f.blobs, id)
}

func (f *fixture) pick() ID { return f.ids[f.rng.IntN(len(f.ids))] }

func (f *fixture) removeRandom(n int) {
	for range n {
		f.remove(f.pick())
	}
}

// settle finishes the background work and checks the invariants.
func (f *fixture) settle() {
	f.t.Helper()
	for f.Work() {
	}
	if f.Pending() != 0 || f.Len() != len(f.ids) {
		f.t.Fatalf("Pending = %d, Len = %d, want 0, %d", f.Pending(), f.Len(), len(f.ids))
	}
	accounted := f.Len() + f.free.len + f.trimmed.len
	if f.graph != nil {
		f.checkGraph()
		accounted += len(f.graph.tombstones)
	}
	if slots := int(f.store.slots.Load()); accounted != slots {
		f.t.Fatalf("%d of %d slots are accounted for", accounted, slots)
	}
}

func (f *fixture) checkGraph() {
	f.t.Helper()
	g, inbound, vectors := f.graph, map[ID]uint32{}, 0
	for id := range g.all(linked) {
		for layer := range g.level(id) + 1 {
			neighbours := g.appendNeighbours(nil, id, layer)
			for i, to := range neighbours {
				if to == id || !g.is(linked, to) || g.level(to) < layer || slices.Index(neighbours, to) < i {
					f.t.Fatalf("invalid link from %d to %d in layer %d", id, to, layer)
				}
				if layer == 0 && g.isMember(id) {
					inbound[to]++
				}
			}
		}
		for d := id; g.isMember(id) && d != none; d = g.node(d).nextDuplicate.get() {
			vectors++
		}
	}
	for id := range g.all(linked) {
		if got := g.node(id).inbound; got != inbound[id] {
			f.t.Fatalf("node %d counts %d inbound links, want %d", id, got, inbound[id])
		}
	}
	if vectors != f.Len() {
		f.t.Fatalf("the graph holds %d of %d vectors", vectors, f.Len())
	}
}

func (f *fixture) exact(q *Query, k int, accept func(ID) bool) (hits []Hit) {
	for _, id := range f.ids {
		if accept == nil || accept(id) {
			hits = append(hits, Hit{id, q.Distance(id)})
		}
	}
	sortHits(hits)
	return hits[:min(k, len(hits))]
}

// wantRecall checks the share of the ten nearest neighbours that searches find.
func (f *fixture) wantRecall(least float64, accept func(ID) bool) {
	f.t.Helper()
	found, total := 0, 0
	for range 60 {
		q := f.Query(f.random())
		got, want := q.Nearest(10, 24, accept, nil), f.exact(q, 10, accept)
		if len(got) != len(want) {
			f.t.Fatalf("got %d hits, want %d", len(got), len(want))
		}
		for i, h := range got {
			if f.blobs[h.ID] == nil || h.Distance != q.Distance(h.ID) || containsID(got[:i], h.ID) ||
				i > 0 && h.Distance < got[i-1].Distance || accept != nil && !accept(h.ID) {
				f.t.Fatalf("invalid hit %d in %v", i, got)
			}
			if total++; h.Distance <= want[len(want)-1].Distance {
				found++
			}
		}
	}
	recall := float64(found) / float64(total)
	if f.t.Logf("recall %.3f", recall); recall < least {
		f.t.Errorf("recall is below %.3f", least)
	}
}

// wantSelfHits checks that every vector finds itself, and not by falling back to a scan.
func (f *fixture) wantSelfHits() {
	f.t.Helper()
	steps := 0
	for _, id := range f.ids {
		hits := f.Query(f.blobs[id]).Nearest(1, 48, nil, func() bool { steps++; return true })
		if len(hits) != 1 || hits[0].Distance != 0 {
			f.t.Errorf("vector %d finds %v", id, hits)
		}
	}
	if steps > 500*len(f.ids) {
		f.t.Errorf("a search takes %d steps on average", steps/len(f.ids))
	}
}
