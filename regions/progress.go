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

// progress is how far a group is with the regions that it follows. The group says so to who asks it. Safe for concurrent use.
type progress struct {
	g           *store.Group
	view, since uint64
	sources     int // regions

	mu      sync.Mutex
	streams map[stamp.Life][]reach // that run
	known   map[stamp.Life][]reach // the last that all had come somewhere
}

// reach is how far a stream has brought all.
type reach struct {
	pieces.Progress
	at time.Time // zero: not known
}

// begin notes that so many streams begin for a life.
func (p *progress) begin(life stamp.Life, streams int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.streams == nil {
		p.streams, p.known = map[stamp.Life][]reach{}, map[stamp.Life][]reach{}
	}
	p.streams[life] = make([]reach, streams)
}

// reach notes how far one of them is, and unless at is zero that this is all that there was then.
func (p *progress) reach(stream int, to pieces.Progress, at time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	its := p.streams[to.Life]
	if its[stream].Progress = to; !at.IsZero() {
		its[stream].at = at
	}
	if slices.ContainsFunc(its, func(r reach) bool { return r.Life == 0 }) {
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

// complete returns up to when all streams have brought all, in Unix ms; 0: not known.
func (p *progress) complete() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.earliest()
}

// earliest goes by how long ago the streams were that far, and not by what the clock said then: a time from when it was ahead would never be the earliest.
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
