package store

import (
	"slices"
	"sync"
	"time"
)

// This file measures the latency of Raft log writes. Every write waits for its leader's disk, so a
// leader whose disk is much slower than another voter's transfers its leadership
// (node/internal/placement/slow_disk.go).

// writeTimes holds the durations of the latest log writes. The zero value is ready for concurrent
// use.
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

// WriteTime returns the disk's latency for log writes, or 0 if there are too few samples, and the
// time of the last write. The latency is normally the second shortest recent sample, because on a
// busy machine the longer ones include waiting for a processor. After a run of very slow writes, it
// is the shortest of that run.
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
