package partialsort

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/test/seeds"
)

// TestPartialSort compares the requested range with a full sort, including for inputs that make
// quicksort slow.
func TestPartialSort(t *testing.T) {
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 1))
	for range 3000 {
		s := make([]int, 1+r.IntN(300))
		for i := range s {
			switch r.IntN(3) {
			case 0:
				s[i] = i
			case 1:
				s[i] = len(s) - i
			default:
				s[i] = r.IntN(1 + r.IntN(len(s)))
			}
		}
		want := slices.Clone(s)
		slices.Sort(want)
		first := r.IntN(len(s))
		last := first + r.IntN(len(s)-first)
		depth := r.IntN(30) // A small depth exercises the fallback.
		sortPart(s, first, last, depth, func(a, b *int) int { return cmp.Compare(*a, *b) })
		if !slices.Equal(s[first:last+1], want[first:last+1]) {
			t.Fatalf("%d to %d: %v, want %v", first, last, s[first:last+1], want[first:last+1])
		}
		slices.Sort(s)
		if !slices.Equal(s, want) {
			t.Fatalf("elements were lost: %v, want %v", s, want)
		}
	}
}
