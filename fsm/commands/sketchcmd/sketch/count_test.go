package sketch

import (
	"math/rand/v2"
	"testing"
)

func TestCountMinAgainstModel(t *testing.T) {
	const errorRate, probability = 0.001, 0.01
	o, random := CountMinFor(errorRate, probability), newRandom(t)
	all, halves := NewCountMin(o), []*CountMin{NewCountMin(o), NewCountMin(o)}
	zipf, model := rand.NewZipf(random, 1.1, 1, 1e6), map[uint64]int64{}
	for i := range 100_000 {
		n, amount := zipf.Uint64(), random.Int64N(10)
		model[n] += amount
		for _, s := range []*CountMin{all, halves[i%2]} {
			if got, err := s.Add(itemOf(n), amount); err != nil || got != s.Count(itemOf(n)) {
				t.Fatalf("Add returns %d, %v", got, err)
			}
		}
	}
	outside := 0
	for n, want := range model {
		if got := all.Count(itemOf(n)); got < want {
			t.Fatalf("item %d: got %d, want at least %d", n, got, want)
		} else if float64(got-want) > errorRate*float64(all.Total()) {
			outside++
		}
	}
	if t.Logf("%d of %d estimates exceed the error", outside, len(model)); float64(outside) > probability*float64(len(model)) {
		t.Fail()
	}
	if noError(t, halves[0].Merge(halves, []int64{1, 1})); digest(halves[0]) != digest(all) {
		t.Error("the merged halves differ from the whole")
	}
}

func TestTopKAgainstModel(t *testing.T) {
	k, random := NewTopK(TopKOptions{50, 400, 5, 0.9, false}), newRandom(t)
	zipf, model, listed := rand.NewZipf(random, 1.1, 1, 1e6), map[string]int64{}, map[string]bool{}
	for range 100_000 {
		item, n := itemOf(zipf.Uint64()), 1+random.Int64N(3)
		model[string(item)] += n
		delete(listed, k.Add(item, n).Item)
		if k.Contains(item) {
			listed[string(item)] = true
		}
	}
	list := k.List()
	for _, e := range list {
		if e.Count > model[e.Item] || !listed[e.Item] || len(listed) != 50 {
			t.Fatalf("%+v has the true count %d, or the expelled items were wrong", e, model[e.Item])
		}
	}
	missed := 0
	for item, count := range model {
		if count > list[49].Count && !listed[item] {
			missed++
		}
	}
	if t.Logf("%d unlisted items are more frequent than the last estimate", missed); missed > 5 {
		t.Fail()
	}
}

func TestTopKCountsDraws(t *testing.T) {
	s := NewTopK(TopKOptions{K: 1, Width: 1, Depth: 3, Decay: 0.9})
	_, alone := s.AddCounted([]byte("a"), 300)
	if _, colliding := s.AddCounted([]byte("b"), 50); alone != 0 || colliding != 150 {
		t.Errorf("got %d and %d draws, want 0 and 150", alone, colliding)
	}
}
