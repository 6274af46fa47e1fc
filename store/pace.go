package store

// A pacer throttles background work between its steps. On an idle shard, the work runs at full
// speed. Otherwise, it sleeps as long as it has worked, and longer while requests are delayed.
//
// A fixed rate for each kind of work would be simpler, but no rate suits both a spare processor and a busy
// one. Thread priorities would not help either: the work holds the shard's lock, and uses its disk.

import (
	"io"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/headroom"
)

// These limit how long each kind of work sleeps, as a multiple of the time that it has worked.
const (
	awaitedWork    = 2 // Index builds, expiry and migration, whose results clients notice.
	deferrableWork = 8 // Snapshots, comparisons and compaction.
)

const (
	// longestRest applies because a step may have taken long only by waiting for a lock or a slow reader.
	longestRest = 20 * time.Millisecond
	// blink lets the scheduler poll the network, where a first request may be waiting.
	blink = 20 * time.Microsecond
	// overloadWait is the average wait for a processor that counts as a delay of requests.
	overloadWait = 100 * time.Microsecond
)

// A foreground describes the requests beside some background work.
type foreground interface {
	// activity returns a number that changes with each request.
	activity() int64
	// delayed reports whether requests take longer than usual.
	delayed() bool
}

// A pacer belongs to one goroutine, for one run of work.
type pacer struct {
	clients      foreground
	factor, most float64
	seen         int64
	active       time.Time     // When seen has last changed.
	since        time.Time     // The end of the last rest.
	owed         time.Duration // Negative after a sleep that took too long.
}

func newPacer(clients foreground, most float64) *pacer {
	return &pacer{clients: clients, factor: 1, most: most, seen: clients.activity(), since: time.Now()}
}

// rest follows a step. The caller must hold no lock.
func (p *pacer) rest() {
	worked := time.Since(p.since)
	if worked < timeSlice {
		return
	}
	const rise, fall = 1.25, 0.98
	if p.clients.delayed() {
		p.factor = min(p.factor*rise, p.most)
	} else {
		p.factor = max(p.factor*fall, 1)
	}
	// A delayed request takes several steps to show, so activity counts for some time.
	start := time.Now()
	if now := p.clients.activity(); now != p.seen {
		p.seen, p.active = now, start
	}
	if start.Sub(p.active) < longestRest {
		p.owed += min(time.Duration(p.factor*float64(worked)), longestRest)
	} else {
		p.owed += blink
	}
	if p.owed > 0 {
		time.Sleep(p.owed)
		p.owed = max(p.owed-time.Since(start), -2*timeSlice)
	}
	p.since = time.Now()
}

// commitTimes compares how long a primary's entries take now with how long they usually take. A lost
// update does not matter.
type commitTimes struct{ recent, usual atomic.Int64 }

func (c *commitTimes) note(took time.Duration) {
	recent, usual := c.recent.Load(), c.usual.Load()
	recent += (int64(took) - recent) / 8
	c.recent.Store(recent)
	c.usual.Store(min(recent, usual+(recent-usual)/1024))
}

func (c *commitTimes) slow() bool { return c.recent.Load() > 2*c.usual.Load()+int64(time.Millisecond) }

// shardClients is the foreground of some shards.
type shardClients []*Group

func (s shardClients) activity() (n int64) {
	for _, g := range s {
		n += g.stats.Changes.Load() + g.stats.Hits.Load() + g.stats.Misses.Load()
	}
	return n
}

func (s shardClients) delayed() bool {
	return processors.lately(pressureEvery) > overloadWait ||
		slices.ContainsFunc(s, func(g *Group) bool { return g.commitTimes.slow() && g.Serving() != 0 })
}

type pacedWriter struct {
	io.Writer
	groups []*Group
	urgent func() bool
	pacer  *pacer
}

// Pace returns a writer for a snapshot of groups that gives way to their clients, unless a log is
// becoming too long or memory is short.
func Pace(w io.Writer, groups ...*Group) io.Writer { return PaceUnless(w, nil, groups...) }

// PaceUnless is like Pace, but also writes at full speed while urgent, which may be nil, returns true.
func PaceUnless(w io.Writer, urgent func() bool, groups ...*Group) io.Writer {
	return pacedWriter{w, groups, urgent, newPacer(shardClients(groups), deferrableWork)}
}

// Write implements io.Writer.
func (w pacedWriter) Write(b []byte) (int, error) {
	n, err := w.Writer.Write(b)
	switch {
	case time.Since(w.pacer.since) < timeSlice:
	case w.urgent != nil && w.urgent(), headroom.Tight(),
		slices.ContainsFunc(w.groups, func(g *Group) bool { return g.Snapshots.behind(hurryAt) }):
		w.pacer.since = time.Now()
	default:
		w.pacer.rest()
	}
	return n, err
}

// A stepSize is the number of keys in an entry of background work. Their cost varies widely, for example
// with search indexes, so the number follows the time that such entries take to apply.
type stepSize struct{ keys atomic.Int64 }

const fewestStepKeys, mostStepKeys = 128, 8192

func (s *stepSize) get() int { return int(max(s.keys.Load(), fewestStepKeys)) }

// adjust follows a step that had the full size.
func (s *stepSize) adjust(took, goal time.Duration) {
	ratio := min(max(float64(goal)/float64(took+1), 0.75), 1.25)
	s.keys.Store(min(int64(float64(s.get())*ratio), mostStepKeys))
}

// A Pacer paces the entries of a slot migration. It belongs to one goroutine.
type Pacer struct {
	pacer *pacer
	state *shardState
}

// NewPacer returns a Pacer that gives way to the clients of g.
func (g *Group) NewPacer() Pacer { return Pacer{newPacer(g.clients, awaitedWork), g.expiry.state} }

// Rest follows a step.
func (p Pacer) Rest() { p.pacer.rest() }

// Keys returns how many keys the next entry should delete.
func (p Pacer) Keys() int { return p.state.purgeStep.get() }

// Deleted is Rest after an entry that has deleted that many.
func (p Pacer) Deleted() {
	p.state.purgeStep.adjust(time.Duration(p.state.applyTime.Load()), 4*timeSlice)
	p.Rest()
}
