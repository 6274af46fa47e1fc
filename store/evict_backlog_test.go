package store

import (
	"testing"

	"github.com/quorate/quorate/fsm"
)

// TestEvictionBacklog sends writes that each need 200 rounds of eviction.
func TestEvictionBacklog(t *testing.T) {
	const size = 200
	b, e := evictionBacklog{}, &fsm.Eviction{Short: true}
	for write := range 100 {
		rounds := 0
		for e.Usage += size; b.delays(e, rounds); e.Usage-- {
			rounds++
		}
		if b.admit(e); write < 3 && rounds > size/4 || e.Usage > 4*size {
			t.Fatalf("write %d waits for %d rounds, and leaves %d to do", write, rounds, e.Usage)
		}
	}
}
