package headroom

import (
	"os"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

// This file makes Go's garbage collector run before the process reaches its memory limit, where it
// would be killed or crash.
//
// The runtime's memory limit covers only its own memory. Keys, strings and vectors are outside the
// heap, so that limit must fall as they grow. Otherwise, the garbage of reads alone can fill a
// container that is half empty.

// LimitHeap sets the runtime's limit to what the process's limits leave for it, unless GOMEMLIMIT is
// set. Watch and Collect keep it current.
func LimitHeap() {
	if os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	limit, reserve := Capacity()/4*3, process.reserve()
	if l := process.effective.Load(); l.memory > 0 {
		live, outside := heapSizes()
		if l.addresses == 0 {
			limit = max(limit, live+2*reserve) // Below the live heap, the collector would never rest.
		}
		limit = min(limit, max(l.memory-max(outside, -reserve/8)-reserve/4*3, reserve))
	}
	// A change briefly stops all goroutines.
	if old := debug.SetMemoryLimit(-1); max(old-limit, limit-old) > reserve/16 {
		debug.SetMemoryLimit(limit)
	}
}

// heapSizes returns the live bytes at the last collection, and the resident bytes that the runtime
// does not manage. The second is too low by the pages that the runtime has never touched.
func heapSizes() (live, outside int64) {
	samples := [...]metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples[:])
	_, resident := pages()
	return int64(samples[0].Value.Uint64()), resident - runtimeBytes()
}

// runtimeBytes returns the memory that the runtime holds.
func runtimeBytes() int64 {
	samples := [...]metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples[:])
	return int64(samples[0].Value.Uint64() - samples[1].Value.Uint64())
}

// Collect waits for a garbage collection if memory is short, or would be after the needed bytes.
// Call it before any step that allocates and cannot be refused. Most calls cost almost nothing.
//
// The runtime's limit is not enough: the runtime ignores it once collections take half of the
// processor time, and growth outside the heap triggers none.
func Collect(needed int64) { process.collectFor(needed) }

func (r *tracker) collectFor(needed int64) {
	if r.collectIfShort(); needed >= Asking {
		r.fits(needed, 0, r.reserve())
	}
}

// started is the origin of tracker.safeUntil.
var started = time.Now()

// fastestGrowth bounds the bytes that all goroutines together make resident in a nanosecond.
const fastestGrowth = 32

// shortestTimer is the shortest time for which a timer replaces the readings of the clock.
const shortestTimer = 8 * time.Millisecond

func (r *tracker) collectIfShort() {
	if r.fresh.Load() || int64(time.Since(started)) < r.safeUntil.Load() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	LimitHeap()
	u := r.measure()
	if u.available() < r.reserve()/8*5 && int64(u.allocated-r.collected) > r.reserve()/8 {
		r.collect()
		r.collected = u.allocated
	}
	// Within half of this time, the process cannot use more than half of what is above its reserve.
	if safe := time.Duration((u.available() - r.reserve()) / fastestGrowth); safe/2 >= shortestTimer {
		if !r.fresh.Swap(true) {
			time.AfterFunc(safe/2, func() { r.fresh.Store(false) })
		}
		return
	}
	r.safeUntil.Store(int64(time.Since(started)) + max(u.available(), r.reserve()/2)/fastestGrowth)
}
