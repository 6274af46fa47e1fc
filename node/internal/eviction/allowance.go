package eviction

import "sync/atomic"

// firstWait is for how many rounds writes wait before the allowance first rises.
const firstWait = 4

// An allowance is how far a node may exceed maxmemory before writes wait for eviction, which runs
// in rounds (coordinator.go). It is usually zero.
//
// A lowered limit or a huge value can leave work for thousands of rounds, which must not block all
// clients. After some rounds, the allowance therefore rises to the excess. It then falls by half of
// what is evicted, which leaves the other half to writes. Each further rise takes twice as many
// rounds, so writes cannot outpace eviction for long.
type allowance struct {
	bytes atomic.Int64
	// Owned by Coordinator.Run.
	rounds int // Consecutive rounds that ended above the allowance.
	rises  int // Since the node was last within its limit.
}

// update follows a round that has freed some bytes, and left the node with the given excess.
func (a *allowance) update(excess, freed, margin int64) {
	bytes := max(min(a.bytes.Load()-freed/2, excess+margin), 0)
	switch {
	case excess <= 0:
		bytes, a.rounds, a.rises = 0, 0, 0
	case excess <= bytes:
		a.rounds = 0
	case freed > 0:
		if a.rounds++; a.rounds>>a.rises >= firstWait {
			bytes, a.rounds, a.rises = excess+min(freed, margin), 0, a.rises+1
		}
	}
	a.bytes.Store(bytes)
}
