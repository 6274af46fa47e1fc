package regions

import (
	"context"
	"time"

	"github.com/quorate/quorate/fsm/stamp"
)

// A region that was removed, for example by a promotion while it was cut off, may have writes that
// it never replicated. REGIONS shows their number as only-here, so that the operator can judge the
// loss.
//
// The region computes it as a difference of the write counters in each slot's version vectors. That
// is too few if the region was started from older files: the others' counters then include writes
// that it has lost. So a node that starts without reaching the others remembers its vectors, and
// counts from them in the slots where the histories have diverged.

// startingPoint is the state of this region when a node started without reaching the others.
type startingPoint struct {
	at      time.Time
	vectors []stamp.Vector // by slot
}

// noteStartingPoint remembers the present state, before clients can write.
func (r *Regions) noteStartingPoint(ctx context.Context) {
	at := time.Now()
	if vectors, err := askLocal(r.opt.Server).vectors(ctx, 0); err == nil { // else the count is a lower bound
		r.started.Store(&startingPoint{at, vectors})
	}
}

// onlyHere returns how many writes of a slot the other regions lack. p may be nil; then the result
// is a lower bound, which is not 0 if there are any.
func (p *startingPoint) onlyHere(slot int, mine, theirs stamp.Vector) (n uint64) {
	for _, own := range mine {
		other := theirs.Of(own.Stamp.Life())
		count := own.Writes - min(own.Writes, other.Writes)
		// If this region has a newer write, the others lack at least one, whatever the counters
		// say.
		if own.Stamp > other.Stamp && own.Writes > 0 {
			count = max(count, 1)
			// If their newest write predates this node's start, but was not in its files, the
			// histories have diverged. They then lack all writes since the start.
			if p != nil && other.Stamp.Time() < p.at.UnixMilli() {
				if start := p.vectors[slot].Of(own.Stamp.Life()); start.Stamp < other.Stamp {
					count = max(count, own.Writes-min(own.Writes, start.Writes))
				}
			}
		}
		n += count
	}
	return n
}
