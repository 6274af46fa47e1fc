// Package headroom is the meter of the process's memory. It tracks how much can still be allocated
// under the lowest limit: that of the machine, the container, ulimit -v or the configuration.
//
// The Go runtime ends the process when an allocation fails. Code that needs a lot of memory
// therefore asks first, with [Fits] or [Take], and rejects the request if there is not enough. A
// reserve covers small allocations, which are not checked.
//
// The meter measures the process, and adds the reservations that are not allocated yet. A sum of
// declared sizes would need no system calls, but would miss garbage, fragmentation, and every
// allocation that nobody has declared. Its readings differ between replicas, so they must never
// decide the effect of a log entry.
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

// Asking is the allocation size, in bytes, from which callers should check with Fits or Take.
const Asking = 4 << 20

// A tracker decides which allocations fit under a process's limits. It is safe for concurrent use.
type tracker struct {
	limits    atomic.Pointer[limits]
	effective atomic.Pointer[limits] // Lower if other processes use the machine's memory.
	readUsage func(limits) usage
	collect   func()

	promised atomic.Int64 // The bytes reserved by Take and not yet released.
	used     atomic.Int64 // The bytes used since low last measured the process.
	isLow    atomic.Bool
	deleted  atomic.Int64 // By how much the data has shrunk since collectDeleted ran.
	spare    atomic.Int64 // The usable bytes when low last measured the process.

	safeUntil   atomic.Int64 // When Collect must measure again, in nanoseconds.
	reclaimable atomic.Int64 // What a collection would have left at the last measurement.

	last  atomic.Pointer[usage] // The last measurement.
	fresh atomic.Bool           // So much was free that the last measurement is still close enough.

	turn    sync.Mutex   // Held while a step waits to begin.
	running atomic.Int64 // The bytes of the steps that have begun.

	granted struct { // See grant.
		sync.Mutex
		bytes  int64
		usedBy time.Time
	}

	mu        sync.Mutex
	collected uint64 // usage.allocated at the last collection that a shortage forced.
}

// usage is a measurement of the process's memory, in bytes.
type usage struct {
	left      int64  // The distance to the nearest limit.
	held      int64  // The part of left that the runtime holds. The heap can use it, but slabs cannot.
	idle      int64  // Free heap in addition to left, in fragments of unknown size.
	slabs     int64  // Free slab space in addition to left, for keys and strings.
	garbage   int64  // The most that a collection would add to left.
	allocated uint64 // All heap allocations since the start.
}

var process = func() *tracker {
	l, available, _ := readLimits()
	return (&tracker{readUsage: readUsage, collect: debug.FreeOSMemory}).limit(l, reachable(available))
}()

// reachable returns the size to which the process can grow if the machine has that many bytes
// available.
func reachable(available int64) int64 {
	_, resident := pages()
	return resident + min(available, math.MaxInt64/2)
}

// limit sets the limits and the size that other processes leave for this one, and makes the next
// call of low measure the process. It returns r.
func (r *tracker) limit(l limits, reachable int64) *tracker {
	effective := l
	effective.lower(reachable, Machine)
	r.effective.Store(&effective)
	r.limits.Store(&l)
	r.measure()
	r.used.Store(r.reserve())
	r.safeUntil.Store(0)
	r.fresh.Store(false)
	return r
}

func (r *tracker) measure() usage {
	u := r.readUsage(*r.effective.Load())
	r.last.Store(&u)
	r.reclaimable.Store(u.left + u.idle/idleFragments + u.garbage)
	scratch.Scarce.Store(r.reclaimable.Load() < r.reserve()/2*3)
	return u
}

// recent is like measure for frequent callers. It needs no system call while much memory is free.
func (r *tracker) recent() usage {
	if r.fresh.Load() {
		return *r.last.Load()
	}
	return r.measure()
}

// Left returns how many bytes the process can still allocate.
func Left() int64 { return process.recent().remaining() }

// Fits reports whether a single allocation of n bytes fits.
func Fits(n int64) bool { return process.grant(n) }

// Take is like Fits, but also reserves the bytes until the caller releases them with Give.
func Take(n int64) bool { return process.take(n, process.reserve()) }

// TakeReserve is like Take, but may use half of the reserve. It is for brief work with small
// allocations, such as deleting many keys.
func TakeReserve(n int64) bool { return process.take(n, process.reserve()/2) }

// TakeFor is Take for a command that adds data, and TakeReserve for any other, because a full node
// must still read and delete keys.
func TakeFor(n int64, addsData bool) bool {
	if addsData {
		return Take(n)
	}
	return TakeReserve(n)
}

// Claim reserves n bytes even if they do not fit, for work that cannot be refused.
func Claim(n int64) (release func()) {
	process.promised.Add(n)
	return func() { Give(n) }
}

// Negligible reports whether the reserve of a process with the same limit covers n bytes, even if
// several other processes send it that many at once.
func Negligible(n int64) bool { return n < max(Asking, process.reserve()/8) }

// Give releases a reservation of Take, once the bytes are allocated or no longer needed.
func Give(n int64) {
	if n != 0 { // Most callers have reserved nothing, and need not contend for the counter.
		process.promised.Add(-n)
	}
}

// Promised returns the bytes that Take has reserved and Give has not released.
func Promised() int64 { return process.promised.Load() }

// Low reports whether memory is so short that even small requests must be refused. more is the
// number of bytes that the caller has used since its last call.
func Low(more int64) bool { return process.low(more) }

func (r *tracker) reserve() int64 { return r.effective.Load().reserve() }

func (r *tracker) remaining() int64 { return r.measure().remaining() }

func (u usage) remaining() int64 { return max(u.left+u.idle/idleFragments, 0) }

// idleFragments is the assumed number of fragments in usage.idle. An allocation must fit into one.
const idleFragments = 3

// collectAfterBytes is how much must be allocated before another forced collection is worthwhile.
const collectAfterBytes = 16 << 20

func (r *tracker) fits(n, promised, reserve int64) bool {
	enough := func(u usage) bool {
		// The size of the largest idle fragment is unknown, so estimate it.
		return n+promised <= max(u.left-reserve, (u.left+u.idle-reserve)/idleFragments)
	}
	return n < Asking && r.fresh.Load() && enough(*r.last.Load()) || enough(r.measure()) || r.afterCollection(enough)
}

// grant implements Fits. The bytes of a recent answer may not be resident yet, so if the two do not
// fit together, it first gives the earlier caller time to use them.
func (r *tracker) grant(n int64) bool {
	if n < Asking {
		r.collectIfShort()
		return r.fits(n, 0, r.reserve()/2) // The reserve is meant for small allocations.
	}
	g := &r.granted
	g.Lock()
	defer g.Unlock()
	if wait := time.Until(g.usedBy); wait <= 0 || g.bytes+n+r.promised.Load() > r.remaining()-r.reserve() {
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

// afterCollection forces a garbage collection if one is needed and worthwhile, and reports whether
// enough then holds.
func (r *tracker) afterCollection(enough func(usage) bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.collectDeleted()
	u := r.measure() // Another goroutine may have collected meanwhile.
	if enough(u) || u.allocated-r.collected < collectAfterBytes {
		return enough(u)
	}
	r.collect()
	u = r.measure()
	r.collected = u.allocated
	return enough(u)
}

func (r *tracker) low(more int64) bool {
	if r.used.Add(more) < r.reserve()/16 && !r.isLow.Load() {
		return false
	}
	r.used.Store(0)
	r.collectDeleted()
	// If slabs have free space for the data, the heap needs only enough for log entries and client
	// input. New slabs need memory that the runtime does not hold.
	enough := func(u usage) bool {
		heap := u.left + u.idle/idleFragments
		r.spare.Store(heap + u.slabs)
		return heap > r.reserve()/2 && heap+u.slabs > r.reserve() && (u.held == 0 || u.left-u.held > r.reserve()/2)
	}
	low := !enough(r.measure()) && !r.afterCollection(enough)
	r.isLow.Store(low)
	return low
}

func (r *tracker) take(n, reserve int64) bool {
	before := r.promised.Add(n) - n
	if r.fits(n, before, reserve) {
		return true
	}
	r.promised.Add(-n)
	return false
}

// readUsage measures this process against the limits.
func readUsage(l limits) usage {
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
		// Fragmentation does not matter here: the runtime releases idle pages when it needs others.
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
