package stringcmd

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"github.com/quorate/quorate/test/seeds"
)

// TestBitOperations compares the operations that look at several sources at once with their
// definition, bit by bit.
func TestBitOperations(t *testing.T) {
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 7))
	// first is the bit of the first source. others counts the other sources in which it is set.
	means := map[string]func(first, others int) bool{
		"DIFF":  func(first, others int) bool { return first == 1 && others == 0 },
		"DIFF1": func(first, others int) bool { return first == 0 && others > 0 },
		"ANDOR": func(first, others int) bool { return first == 1 && others > 0 },
		"ONE":   func(first, others int) bool { return first+others == 1 },
	}
	tested := 0
	for _, op := range bitOperations {
		holds := means[op.name]
		if holds == nil {
			continue
		}
		tested++
		for range 200 {
			sources, length := make([][]byte, 2+r.IntN(4)), 0
			for i := range sources {
				sources[i] = make([]byte, r.IntN(40))
				for j := range sources[i] {
					sources[i][j] = byte(r.Uint32())
				}
				length = max(length, len(sources[i]))
			}
			got, want := make([]byte, length), make([]byte, length)
			copy(got, sources[0])
			op.combine(got, sources[1:])
			for bit := range 8 * length {
				has := func(s []byte) int {
					if bit/8 >= len(s) {
						return 0
					}
					return int(s[bit/8] >> (bit % 8) & 1)
				}
				others := 0
				for _, s := range sources[1:] {
					others += has(s)
				}
				if holds(has(sources[0]), others) {
					want[bit/8] |= 1 << (bit % 8)
				}
			}
			if !bytes.Equal(got, want) {
				t.Fatalf("%s of %x is %x, want %x", op.name, sources, got, want)
			}
		}
	}
	if tested != len(means) {
		t.Errorf("only %d operations are there", tested)
	}
}
