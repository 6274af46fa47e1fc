package search

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"testing"
)

func TestSizerPredictsMemory(t *testing.T) {
	for _, c := range []struct {
		documents, vocabulary int
		tolerance             float64
	}{{0, 1, 0}, {2000, 10, 0}, {2000, 5000, 0}, {15_000, 1 << 30, 0.015}} {
		f := newFixture(t, "PREFIX 1 doc SCHEMA t TEXT t AS g TAG SEPARATOR , n NUMERIC "+
			"v VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2")
		sizer, r := NewSizer(f.defs, f.now), rand.New(rand.NewPCG(1, 2))
		for i := range c.documents {
			var words []byte
			for range r.IntN(24) {
				words = fmt.Appendf(words, "w%d,", r.IntN(c.vocabulary))
			}
			key, number := "doc"+strconv.Itoa(i), "1"
			switch i % 20 {
			case 0:
				key = "other" + key
			case 1:
				number = "invalid"
			}
			f.hset(key, "t", string(words), "n", number, "v", "12345678")
			sizer.Add(0, key, &f.index().entry(key).Value, 0)
		}
		got, want := float64(sizer.Bytes()), float64(f.MemUsage())
		if math.Abs(got-want) > c.tolerance*want || len(sizer.terms.costs) > maxCountedTerms {
			t.Errorf("%+v: predicted %.0f bytes from %d terms, but the index has %.0f", c, got, len(sizer.terms.costs), want)
		}
	}
}
