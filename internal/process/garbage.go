package process

// Garbage between two collections is resident memory, and each collection costs processor time in
// proportion to the live heap. The process allows as much garbage as it allocates in the time that makes
// a collection affordable. A node under a light load then needs little more memory than its data.
//
// A fixed share of the data, which is what GOGC offers, is either wasteful under a light load or slow
// under a heavy one. Passing the budget to the runtime as GOGC would stall clients: near its goal, the
// runtime makes every allocation wait for the collector. The process therefore gives the runtime only
// an upper limit, and starts collections itself, well before that.

import (
	"math"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"
)

const (
	// scannedPerSecond is how much of the heap may be scanned per second on average. It takes a few
	// percent of one processor.
	scannedPerSecond = 32 << 20
	// objectBytes is the scanning that takes about as long as visiting one more object.
	objectBytes = 64

	// Any process may have leastGarbage, and a busy one busyGarbage, however small its data is.
	leastGarbage, busyGarbage = 16 << 20, 128 << 20

	// rateHalfLife is how fast the budget falls after a burst. It rises at once.
	rateHalfLife = 2 * time.Second
	// returnAfter is for how many seconds free pages must have exceeded the budget before they are returned.
	returnAfter = 5
)

// heapState is a measurement of the process's memory, in bytes.
type heapState struct {
	at        time.Time
	allocated uint64 // Since the start.
	live      uint64 // At the last collection.
	work      uint64 // What a collection must scan, with objectBytes for each object.
	objects   uint64 // Live objects and garbage.
	pages     uint64 // Live objects, garbage, and free pages that are still resident.
	held      uint64 // All memory of the runtime.
}

func readHeap() heapState {
	samples := [...]metrics.Sample{
		{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"},
		{Name: "/gc/scan/total:bytes"}, {Name: "/gc/heap/objects:objects"},
		{Name: "/memory/classes/heap/objects:bytes"}, {Name: "/memory/classes/heap/free:bytes"},
		{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"},
	}
	metrics.Read(samples[:])
	value := func(i int) uint64 { return samples[i].Value.Uint64() }
	return heapState{
		at: time.Now(), allocated: value(0), live: value(1), work: value(2) + objectBytes*value(3),
		objects: value(4), pages: value(4) + value(5), held: value(6) - value(7),
	}
}

// afterCollection returns a channel that is closed after the next collection.
func afterCollection() <-chan struct{} {
	done := make(chan struct{})
	runtime.AddCleanup(new(*int), func(c chan struct{}) { close(c) }, done)
	return done
}

// A garbageBudget decides how much the heap may grow between two collections.
type garbageBudget struct {
	last    heapState
	rate    float64 // Allocated bytes per second.
	bytes   uint64
	percent int // As given to the runtime.
	over    int // See returnAfter.
	// early is a random part of the budget that stays unused. Followers allocate alike, and would
	// otherwise all collect at the same time.
	early float64
}

// mostGarbage is the upper limit.
func mostGarbage(live uint64) uint64 { return max(busyGarbage, live/2) }

// adjust updates the budget, and passes the limit to the runtime unless GOGC is set. That briefly stops
// all goroutines, so it ignores small changes.
func (b *garbageBudget) adjust(now heapState) {
	b.update(now)
	if p := int(min(100*mostGarbage(now.live)/max(now.live, 1), 2000)); tuned() && (p > b.percent+b.percent/8 || p < b.percent-b.percent/8) {
		debug.SetGCPercent(p)
		b.percent = p
	}
}

func (b *garbageBudget) update(now heapState) {
	const shortestSample, smallestShare = 200 * time.Millisecond, 64
	if elapsed := now.at.Sub(b.last.at); elapsed >= shortestSample {
		decayed := b.rate * math.Exp2(-elapsed.Seconds()/rateHalfLife.Seconds())
		b.rate, b.last = max(float64(now.allocated-b.last.allocated)/elapsed.Seconds(), decayed), now
	}
	seconds := max(float64(now.work)/scannedPerSecond, 1)
	least, most := max(leastGarbage, now.live/smallestShare), mostGarbage(now.live)/4*3
	b.bytes = min(max(uint64(b.rate*seconds), least), most)
}

// spent reports whether a collection is due before the next check, a second later. Under a very heavy
// load, the runtime's own collections are frequent enough.
func (b *garbageBudget) spent(now heapState) bool {
	return tuned() && b.rate < float64(mostGarbage(now.live)/2) && now.objects+uint64(b.rate/2+b.early*float64(b.bytes)) > now.live+b.bytes
}

// exceeded is called once a second, and reports whether the heap has long had more pages than the budget
// needs. The runtime returns them only slowly, and keeps a tenth of the heap.
func (b *garbageBudget) exceeded(now heapState) bool {
	if b.over++; !tuned() || now.pages < now.live+2*b.bytes {
		b.over = 0
	}
	return b.over%returnAfter == returnAfter-1
}
