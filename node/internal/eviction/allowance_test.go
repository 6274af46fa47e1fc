package eviction

import "testing"

// TestAllowance runs a writer as fast as the allowance permits, while each round frees 10 bytes.
func TestAllowance(t *testing.T) {
	for _, c := range []struct {
		name                      string
		excess, write, mostExcess int64
		longestWait               int
	}{
		{"lowered limit", 10000, 1, 10000, firstWait},
		{"huge values", 0, 1000, 7000, 256},
	} {
		var a allowance
		excess, waited, recovered := c.excess, 0, false
		for range 10000 {
			for ; excess <= a.bytes.Load(); excess += c.write {
				waited = 0
			}
			if waited++; waited > c.longestWait || excess > c.mostExcess {
				t.Fatalf("%s: a write has waited %d rounds at an excess of %d", c.name, waited, excess)
			}
			excess -= 10
			a.update(excess, 10, 100)
			recovered = recovered || excess <= 0
		}
		if !recovered {
			t.Errorf("%s: the usage has never returned to the limit", c.name)
		}
	}
}
