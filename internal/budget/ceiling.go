package budget

import (
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/monotonic"
)

// This file sets the hard limits on the memory of results, such as replies that have not been sent
// yet. Each client or request charges its results to a shared Budget through a Meter. A read that
// does not fit can wait and run again, but a write cannot, so its reply may exceed the budget.
//
// Refusing a result that cannot be produced again loses it, so that is the last resort. It happens
// only far above the budget's limit, or if the process is nearly out of memory.

// allAllocated is the sum of Budget.allocated over the process.
var allAllocated atomic.Int64

// processCeiling bounds that sum.
func processCeiling() int64 { return headroom.Capacity() / 8 * 5 }

// recheckAfter is the age at which a refusal checks again whether memory is scarce.
const recheckAfter = 50 * time.Millisecond

// affords reports whether a meter whose results have the given size may add more bytes. A budget that
// is almost unused affords a result of any size, whatever other budgets hold.
func (b *Budget) affords(size, more int64) bool {
	limit, allocated := b.limit(), b.allocated.Load()
	if limit == 0 || allocated <= limit/scarceDivisor {
		return true
	}
	if b.scarce.Load() {
		last, now := b.checked.Load(), monotonic.Now()
		if now-last > int64(recheckAfter) && b.checked.CompareAndSwap(last, now) {
			b.checkMemory(0)
		}
	}
	most := limit
	if others := allocated - size; others > limit/scarceDivisor {
		most /= 2 // The buffers of several meters can be copied at the same time.
	}
	return !b.scarce.Load() && size <= most && allocated+more <= limit/2*5
}

// allocate records a change in the size of a meter's results.
func (b *Budget) allocate(n int64) {
	b.allocated.Add(n)
	allAllocated.Add(n)
}

// checkMemory updates scarce after an allocation of n bytes. It can wait for a garbage collection, so
// most refusals must not call it, or their results would pile up meanwhile.
func (b *Budget) checkMemory(n int64) {
	all := allAllocated.Load()
	// Results may yet be copied, as when those of several shards are joined.
	cannotCopy := all > processCeiling()/2 && !headroom.Fits(all/2)
	b.scarce.Store(all > processCeiling() || cannotCopy || headroom.Low(n))
}
