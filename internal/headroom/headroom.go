// Package headroom tracks how much memory the process can still allocate, under ulimit -v or a
// container's limit.
//
// The Go runtime ends the process when an allocation fails. Code that needs a lot of memory
// therefore asks first, with [Fits] or [Take], and rejects the request if there is not enough. A
// reserve covers small allocations, which are not checked.
package headroom

import (
	"math"
	"runtime/debug"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/scratch"
	"github.com/quorate/quorate/internal/slab"
)

// Asking is from how many bytes on it is worth to ask.
const Asking = 4 << 20

// limits are those of the process, 0: none.
type limits struct {
	addresses int64 // ulimit -v: also what is only reserved counts
	memory    int64 // of the control group: what is in use counts
}

// room answers for a process with such limits. Safe for concurrent use.
type room struct {
	limits  atomic.Pointer[limits]
	look    func(limits) usage
	collect func()

	promised atomic.Int64 // to those who have asked and aren't done
	used     atomic.Int64 // since the last look of low
	isLow    atomic.Bool
	deleted  atomic.Int64 // By how much the data has shrunk since collectDeleted ran.
	spare    atomic.Int64 // The usable bytes at that look.

	safeUntil   atomic.Int64 // When Collect must measure again, in nanoseconds.
	reclaimable atomic.Int64 // What a collection would have left at the last measurement.

	turn    sync.Mutex   // Held while a step waits to begin.
	running atomic.Int64 // The bytes of the steps that have begun.

	granted struct { // See grant.
		sync.Mutex
		bytes  int64
		usedBy time.Time
	}

	mu        sync.Mutex
	collected uint64 // bytes allocated since the start, at the last collection that was made for want of room
}

// usage is what the process takes.
type usage struct {
	left      int64  // until the narrower of the limits
	held      int64  // of that, what the runtime would have to give back first: it does so for the heap, and not for slabs
	idle      int64  // more than that, on the heap, in pieces of any size
	slabs     int64  // and in slabs, for keys and strings
	garbage   int64  // the most that a collection would add to left
	allocated uint64 // since the start
}

var process = func() *room {
	l, _ := find()
	return (&room{look: look, collect: debug.FreeOSMemory}).limit(l)
}()

// limit sets the limits, and makes the next call of low measure the process. It returns r.
func (r *room) limit(l limits) *room {
	if r.limits.Store(&l); r.limited() {
		r.measure()
	} else {
		scratch.Scarce.Store(false)
	}
	r.used.Store(r.reserve())
	r.safeUntil.Store(0)
	return r
}

func (r *room) measure() usage {
	u := r.look(*r.limits.Load())
	r.reclaimable.Store(u.left + u.idle/idlePieces + u.garbage)
	scratch.Scarce.Store(r.reclaimable.Load() < r.reserve()/2*3)
	return u
}

// Limited reports whether there is a limit.
func Limited() bool { return process.limited() }

// Left returns how much the process may still take: MaxInt64 without a limit.
func Left() int64 { return process.least() }

// Fits reports whether there is room for so many bytes in one piece.
func Fits(n int64) bool { return process.grant(n) }

// Take is Fits for who needs them a moment later: others don't get them until Give.
func Take(n int64) bool { return process.take(n, process.reserve()) }

// TakeReserve is Take for what needs small pieces and is over in a moment, such as deleting many keys: it may use up the reserve.
func TakeReserve(n int64) bool { return process.take(n, 0) }

// Give ends what Take has promised: the bytes are in use, or not needed.
func Give(n int64) { process.promised.Add(-n) }

// Promised returns the bytes that have been taken and not given back.
func Promised() int64 { return process.promised.Load() }

// Low reports whether so little is left that also what needs little must be refused. more is how much the caller has used since it last
// asked.
func Low(more int64) bool { return process.low(more) }

func (r *room) limited() bool { return *r.limits.Load() != limits{} }

// smallReserve is the reserve under small limits, because unchecked allocations do not shrink with them.
const smallReserve = 8 * Asking

// reserve is what is left for small pieces, stacks, and the collector itself.
func (r *room) reserve() int64 {
	least, both := int64(math.MaxInt64), r.limits.Load()
	for _, l := range [2]int64{both.addresses, both.memory} {
		if l > 0 {
			least = min(least, l)
		}
	}
	return max(least/16, min(least/8, smallReserve))
}

func (r *room) least() int64 {
	if !r.limited() {
		return math.MaxInt64
	}
	u := r.measure()
	return max(u.left+u.idle/idlePieces, 0)
}

// idlePieces is into how many pieces, about, what is idle has fallen.
const idlePieces = 3

// again is how much must have been allocated since the last collection for another one to be worth its while.
const again = 16 << 20

func (r *room) fits(n, promised, reserve int64) bool {
	if !r.limited() {
		return true
	}
	enough := func(u usage) bool {
		// Of what is idle nobody knows how large its largest piece is.
		return n+promised <= max(u.left-reserve, (u.left+u.idle-reserve)/idlePieces)
	}
	return enough(r.measure()) || r.afterCollection(enough)
}

// grant implements Fits. The bytes of a recent answer may not be resident yet, so if the two do not
// fit together, it first gives the earlier caller time to use them.
func (r *room) grant(n int64) bool {
	if n < Asking || !r.limited() {
		r.collectIfShort()
		return r.fits(n, 0, r.reserve()/2) // The reserve is meant for such pieces.
	}
	g := &r.granted
	g.Lock()
	defer g.Unlock()
	if wait := time.Until(g.usedBy); wait <= 0 || g.bytes+n+r.promised.Load() > r.least()-r.reserve() {
		time.Sleep(wait)
		g.bytes = 0
	}
	if !r.fits(n, r.promised.Load(), r.reserve()) {
		return false
	}
	const timePerByte = 2 * time.Nanosecond
	if at := time.Now().Add(time.Duration(n) * timePerByte); at.After(g.usedBy) {
		g.usedBy = at
	}
	g.bytes += n
	return true
}

// afterCollection reports whether there is enough once garbage is collected, if that is worth its while.
func (r *room) afterCollection(enough func(usage) bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.collectDeleted()
	u := r.measure() // somebody else may have collected
	if enough(u) || u.allocated-r.collected < again {
		return enough(u)
	}
	r.collect()
	u = r.measure()
	r.collected = u.allocated
	return enough(u)
}

func (r *room) low(more int64) bool {
	if !r.limited() || r.used.Add(more) < r.reserve()/16 && !r.isLow.Load() {
		return false
	}
	r.used.Store(0)
	r.collectDeleted()
	// Where there is room in slabs the heap needs less: for entries, and what clients send. New slabs need what nobody holds.
	enough := func(u usage) bool {
		heap := u.left + u.idle/idlePieces
		r.spare.Store(heap + u.slabs)
		return heap > r.reserve()/2 && heap+u.slabs > r.reserve() && (u.held == 0 || u.left-u.held > r.reserve()/2)
	}
	low := !enough(r.measure()) && !r.afterCollection(enough)
	r.isLow.Store(low)
	return low
}

func (r *room) take(n, reserve int64) bool {
	if !r.limited() {
		return true
	}
	before := r.promised.Add(n) - n
	if r.fits(n, before, reserve) {
		return true
	}
	r.promised.Add(-n)
	return false
}

// look measures this process.
func look(l limits) usage {
	samples := [...]metrics.Sample{{Name: "/memory/classes/heap/free:bytes"}, {Name: "/memory/classes/heap/released:bytes"}, {Name: "/gc/heap/allocs:bytes"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples[:])
	free, released := int64(samples[0].Value.Uint64()), int64(samples[1].Value.Uint64())
	u := usage{left: math.MaxInt64, allocated: samples[2].Value.Uint64()}
	u.garbage = max(int64(samples[3].Value.Uint64())-int64(samples[4].Value.Uint64()), 0)
	size, resident := pages()
	if l.addresses > 0 {
		u.left, u.idle, u.slabs = l.addresses-size, free+released, slab.Free()
	}
	if l.memory > 0 {
		// Any room counts here: the runtime gives back what is idle when it needs other pages.
		if left := l.memory - resident + free; left < u.left {
			u.left, u.held, u.idle, u.slabs = left, free, 0, 0
		}
		if left := l.memory - committed(); left < u.left {
			u.left, u.held, u.idle, u.slabs = left, max(left-(u.left-u.held), 0), 0, 0
		}
		u.garbage = min(u.garbage, l.memory-committed()-u.left)
	}
	return u
}
