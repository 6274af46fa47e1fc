package regions

import (
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/store"
)

// A shard fetches the writes of other regions, its sources, as deltas, over one stream per source
// shard. This file combines the positions of those streams. The result gives the replication lag,
// and tells REGIONS AWAIT whether the writes that a client's token names have arrived. Sources are
// identified by incarnation (stamp.Life), which changes when a region is restored.

// progress tracks how far a shard has replicated from its sources. It publishes that in the state
// machine, where queries for tokens and replication lag read it. Safe for concurrent use.
type progress struct {
	g           *store.Group
	view, since uint64
	sources     int // The number of source regions.

	mu      sync.Mutex
	streams map[stamp.Life][]streamPosition // The running streams, by source incarnation.
	known   map[stamp.Life][]streamPosition // The latest set in which every stream has reported.
}

// A streamPosition is the point up to which all deltas of a stream have been applied.
type streamPosition struct {
	pieces.Progress
	at time.Time // All writes acknowledged before this time are included. Zero if unknown.
}

// begin registers a new set of streams from an incarnation.
func (p *progress) begin(life stamp.Life, streams int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.streams == nil {
		p.streams, p.known = map[stamp.Life][]streamPosition{}, map[stamp.Life][]streamPosition{}
	}
	p.streams[life] = make([]streamPosition, streams)
}

// advance records a stream's position. Unless at is zero, the source had no further deltas at that
// time.
func (p *progress) advance(stream int, to pieces.Progress, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	its := p.streams[to.Life]
	if its[stream].Progress = to; !at.IsZero() {
		its[stream].at = at
	}
	if slices.ContainsFunc(its, func(r streamPosition) bool { return r.Life == 0 }) {
		return
	}
	p.known[to.Life] = its
	var all []pieces.Progress
	for _, known := range p.known {
		for _, r := range known {
			all = append(all, r.Progress)
		}
	}
	p.g.View(func(m *fsm.Machine) {
		fsm.RegionOf(m).Complete(p.earliest(), p.since)
		fsm.RegionOf(m).Progressed(p.view, p.since, all)
	})
}

// complete returns the time up to which all streams have delivered every write, in Unix ms, or 0 if
// it is unknown.
func (p *progress) complete() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.earliest()
}

// earliest implements complete with mu held. It uses monotonic ages rather than recorded wall-clock
// times, because a time recorded while the clock was ahead would never be the earliest.
func (p *progress) earliest() int64 {
	var times []time.Time
	for _, known := range p.known {
		for _, r := range known {
			times = append(times, r.at)
		}
	}
	if len(p.known) < p.sources || len(times) == 0 || slices.ContainsFunc(times, time.Time.IsZero) {
		return 0
	}
	now := time.Now()
	return now.Add(-now.Sub(slices.MinFunc(times, time.Time.Compare))).UnixMilli()
}
