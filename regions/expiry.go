package regions

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/retry"
)

// In an active-active database, an expired key stays hidden until no other region can have renewed
// it (fsm/converge/expiry.go). The primary of each shard scans for keys that have reached that
// point, and commits their deletion.

const (
	// settleEvery is the shortest pause between two scans of a shard's slots.
	settleEvery = time.Second

	// settleRestFactor is the minimum ratio of a pause to the duration of the preceding scan.
	// During an outage, each scan visits all keys that wait for the missing region.
	settleRestFactor = 20

	// silentAfter is how long a shard that is short of memory waits for a region.
	silentAfter = 5 * time.Second
)

// settleExpired deletes hidden keys and hash fields until ctx ends.
func (f *fetcher) settleExpired(ctx context.Context) {
	began, received := time.Now(), map[stamp.Life]time.Time{}
	for rest := settleEvery; retry.Sleep(ctx, rest); {
		f.progress.noteReceived(received)
		rest = max(settleEvery, settleRestFactor*f.settleSlots(ctx, f.horizons(began, received)))
	}
}

// horizons returns, for each region to wait for, the time up to which its writes have arrived, and
// that of the last contact. If nothing has arrived from a region since began, began counts as its
// last contact. Hidden keys cannot be evicted, so a shard that is close to maxmemory does not wait
// for silent regions.
func (f *fetcher) horizons(began time.Time, received map[stamp.Life]time.Time) (all []fsm.Horizon) {
	short := false
	f.g.View(func(m *fsm.Machine) {
		limit := m.Limit(0).Max
		short = limit > 0 && m.Used() > limit-limit/10
	})
	now := time.Now()
	for _, m := range f.state.Others() {
		at, known := received[m.Life]
		if !known {
			at = began
		}
		ago := now.Sub(at) // by the monotonic clock: the wall clock may have been set since
		h := fsm.Horizon{Contact: now.Add(-ago).UnixMilli()}
		if known {
			h.Received = h.Contact
		}
		if !short || ago < silentAfter {
			all = append(all, h)
		}
	}
	return all
}

// settleSlots commits the deletions that are due, and returns the time spent scanning.
func (f *fetcher) settleSlots(ctx context.Context, others []fsm.Horizon) (looked time.Duration) {
	for slots := range slices.Chunk(slices.Collect(f.slots.All()), slotsAtOnce) {
		in := fsm.NewArrival(f.state.epoch(), 0, 0)
		f.g.View(func(m *fsm.Machine) {
			start := time.Now()
			for _, slot := range slots {
				if fsm.RegionOf(m).Unsettled(slot, others) {
					in.Settle(slot, others)
				}
			}
			looked += time.Since(start)
		})
		if ctx.Err() != nil {
			break
		}
		// This frees memory, so it does not go through f.propose, which refuses when that is low.
		if !in.Empty() && f.g.Propose(&fsm.Unit{Ops: []fsm.Op{in.Op()}, Reply: newReply()}) != nil {
			break // The next scan finds the same keys.
		}
	}
	return looked
}

// noteReceived advances, for each region, the time before which all its writes have arrived.
func (p *progress) noteReceived(received map[stamp.Life]time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for life, streams := range p.known {
		slowest := slices.MinFunc(streams, func(a, b streamPosition) int { return a.at.Compare(b.at) })
		if slowest.at.After(received[life]) {
			received[life] = slowest.at
		}
	}
}
