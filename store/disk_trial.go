package store

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

// This file tests on demand whether the disk responds. A leader whose commits stall runs the same
// trial as the other voters, and resigns if they are much faster
// (node/internal/placement/stalled_leader.go). The watchdog is the part of Disk that tracks the
// operations in progress, and ends the process if one hangs.

// Trial writes and syncs a small file, and waits for the operations that were in progress at the call.
// It reports whether all of that ended before ctx did.
func (d *Disk) Trial(ctx context.Context) bool {
	earlier := d.operations()
	select {
	case d.probing <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	select {
	case <-d.startProbe():
	case <-ctx.Done():
		return false
	}
	for slices.ContainsFunc(d.operations(), func(o *operation) bool { return slices.Contains(earlier, o) }) {
		if !retry.Sleep(ctx, 10*time.Millisecond) {
			return false
		}
	}
	return true
}

func (d *Disk) operations() []*operation {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Keys(d.pending))
}

// blockedFor returns the age of the oldest operation in progress, as far as the watchdog has seen.
func (d *Disk) blockedFor() (longest time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for o := range d.pending {
		longest = max(longest, o.waited)
	}
	return longest
}

// startProbe runs the probe in the background, and returns a channel that is closed at its end. The
// caller must have sent on d.probing.
func (d *Disk) startProbe() <-chan struct{} {
	done := make(chan struct{})
	go func() { // If the sync never ends, the watchdog ends the process.
		_ = d.do("sync of the disk probe", d.probe) // An error is fatal.
		<-d.probing
		close(done)
	}()
	return done
}

// Backlog returns how long a slow but working disk, at 10 MB/s, needs for the log writes in progress.
func (d *Disk) Backlog() time.Duration {
	return time.Duration(d.writing.Load()) * 100 * time.Nanosecond
}
