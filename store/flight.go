package store

import (
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/ticks"
)

// If replicas are distant, the leader proposes log entries before earlier ones are committed, so
// that a write does not wait for another's round trip. Only independent entries, which can be built
// without the results of earlier ones, overlap in this way (independent.go). This file paces them.
// The time that an entry takes beyond the network round trip is spent on disks and processors,
// which handle one entry after another. The interval between entries follows that time. If entries
// start to queue anywhere, the interval grows, and they become fewer and larger. With a fixed
// number in flight instead, the first clients of a burst would use them all up, and the others
// would wait for a whole round trip.

const (
	// maxInFlight limits the entries in flight, and likewise the rounds that confirm leadership for
	// reads (rounds.go).
	maxInFlight = 32
	// maxBytesInFlight is the size from which the next entry waits. With one more entry, they all
	// fit into the log cache.
	maxBytesInFlight = 3 << 20
)

// flight tracks the independent entries that are proposed but not yet answered.
type flight struct {
	entries, bytes atomic.Int64
	growth         atomic.Int64  // The estimated bytes that they add to the data.
	captured       atomic.Int64  // Likewise for the backlogs of change captures (backlog.go).
	took           movingAverage // The time from proposal to answer.
	landed         chan struct{} // Signaled when an entry has been answered.

	// The proposer owns these.
	last     time.Time // When the last entry was proposed.
	arrivals uint64    // Shows whether clients have blocked since mayUnblock checked the entries.
}

// movingAverage is an exponential moving average. Concurrent updates may lose a sample.
type movingAverage struct{ ns atomic.Int64 }

// add records a sample. It limits outliers, so that one stall does not slow down later entries.
func (a *movingAverage) add(sample time.Duration) {
	if old := a.get(); old > 0 {
		sample = old + (min(sample, old+old/2)-old)/4
	}
	a.ns.Store(int64(sample))
}

func (a *movingAverage) get() time.Duration { return time.Duration(a.ns.Load()) }

// awaitTurn waits until the next entry may be proposed.
func (f *flight) awaitTurn(roundTrip time.Duration) {
	for f.entries.Load() >= knob.EntriesInFlight.Of64(maxInFlight) || f.bytes.Load() >= knob.BytesInFlight.Of64(maxBytesInFlight) {
		<-f.landed
	}
	took := f.took.get()
	wait := max(took-roundTrip, took/maxInFlight) - time.Since(f.last)
	if wait <= 0 {
		return
	}
	timer := ticks.PreciseTimer(wait)
	defer timer.Stop()
	for f.entries.Load() > 0 {
		select {
		case <-f.landed:
		case <-timer.C:
			return
		}
	}
}

// drain waits until all independent entries have been answered.
func (f *flight) drain() {
	for f.entries.Load() > 0 {
		<-f.landed
	}
}

// launch proposes an independent entry, and returns without waiting for its commit.
func (g *Group) launch(reqs []*request, growth int64) {
	b, entry := g.buildIndependent(reqs)
	f := &g.flight
	f.entries.Add(1)
	f.bytes.Add(int64(len(entry)))
	f.growth.Add(growth)
	var captured int64
	for _, q := range reqs {
		captured += q.captured
	}
	f.captured.Add(captured)
	g.register(b, entry)
	f.last = b.began
	wait := g.startApply(entry)
	g.wg.Go(func() { // Ends when Raft answers, which Replica.Close waits for.
		_, err := wait()
		if !g.doubts(b, err) {
			g.land(b, err)
		}
		f.growth.Add(-growth)
		f.captured.Add(-captured)
		f.bytes.Add(-int64(b.bytes))
		f.entries.Add(-1)
		wakeUp(f.landed)
	})
}

// land ends the requests of an independent entry that Raft has answered with err.
func (g *Group) land(b *proposal, err error) {
	took, err := g.settle(b, err)
	switch {
	case err == errLeft: // Its clients were already answered; see stuck.go.
	case err == ErrNotLeader && g.Leading():
		// A leadership transfer is in progress, and may fail. Resubmitting the entry could put
		// it after later ones, so its requests get a new one, which Group.apply retries.
		for _, q := range b.requests {
			q.alone = true
		}
		g.queue.putBack(b.requests)
	default:
		if err == nil {
			g.flight.took.add(took)
			// These clients may send more soon. The next entry waits briefly for them, so that
			// the first does not get an entry to itself.
			g.queue.expect(len(b.requests), min(g.flight.took.get()-g.distance(), g.opt.Gather))
		}
		g.answer(b, err)
	}
}
