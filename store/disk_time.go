package store

import (
	"slices"
	"sync"
	"time"
)

// writeTimes is how long the last writes of the log have taken. The zero value works; safe for concurrent use.
type writeTimes struct {
	mu   sync.Mutex
	took [8]time.Duration
	n    int
	last time.Time
}

func (w *writeTimes) note(began time.Time) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.took[w.n%len(w.took)], w.last = now.Sub(began), now
	w.n++
}

// WriteTime returns how long a write of the log takes at least, and when the last one was; 0 before there were some. That is the second shortest of the last
// few: on a busy machine some wait for a processor, which says nothing of the disk.
func (d *Disk) WriteTime() (took time.Duration, last time.Time) { return d.writes.least() }

// conclusiveWrites is the total time from which a few slow writes in a row suffice.
const conclusiveWrites = 1500 * time.Millisecond

func (w *writeTimes) least() (took time.Duration, last time.Time) {
	w.mu.Lock()
	all, n, last := w.took, w.n, w.last
	w.mu.Unlock()
	if n < len(all) {
		return 0, last
	}
	// A very slow disk would take too long to replace all samples.
	shortest := all[(n-1)%len(all)]
	for count := 2; count < len(all); count++ {
		if shortest = min(shortest, all[(n-count)%len(all)]); shortest*time.Duration(count) >= conclusiveWrites {
			return shortest, last
		}
	}
	slices.Sort(all[:])
	return all[1], last
}
