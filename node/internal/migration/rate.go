package migration

import (
	"math"
	"sync"
	"time"
)

// This file computes the speed that is reported for a slot migration, as an exponentially weighted
// average. A migration moves its slots in steps. Each step sends their keys in chunks, and then
// hands the slots over to the target shard.

// The rate covers several steps, because a shard pauses between them for the handover, and for
// deleting the moved keys.
const (
	rateHalfLife = 10 * time.Second
	stalledAfter = 10 * time.Second // Without a chunk for so long, the rate is zero.
)

// A transferRate measures how fast a shard sends keys. It is safe for concurrent use.
type transferRate struct {
	mu             sync.Mutex
	last           time.Time
	bytes, seconds float64 // Sums up to last, in which older chunks count less.
}

// restart forgets earlier migrations, and the idle time since.
func (r *transferRate) restart() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.last, r.bytes, r.seconds = time.Now(), 0, 0
}

func (r *transferRate) sent(bytes int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bytes, r.seconds = r.sums()
	r.bytes, r.last = r.bytes+float64(bytes), time.Now()
}

// sums returns bytes and seconds as of now.
func (r *transferRate) sums() (bytes, seconds float64) {
	kept := math.Exp2(-time.Since(r.last).Seconds() / rateHalfLife.Seconds())
	return r.bytes * kept, r.seconds*kept + (1-kept)*rateHalfLife.Seconds()/math.Ln2
}

// current returns the bytes per second, or zero if that is not known yet.
func (r *transferRate) current() float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if bytes, seconds := r.sums(); seconds >= 0.9 && time.Since(r.last) < stalledAfter {
		return bytes / seconds
	}
	return 0
}
