package regions

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Each node sends a heartbeat to each other region once a second, and immediately when its
// membership changes. Any node can therefore report the last known status of all regions. Both the
// request and the reply carry a membership, so only one side needs to know the other's address.
//
// The membership (package roster) lists the regions that replicate the database, and which of them
// may write. Each region keeps its own copy, and merges those that it receives. A region writes
// under an incarnation (Life), which it replaces when it has lost writes.

const (
	heartbeatInterval = time.Second
	heartbeatTimeout  = 6 * time.Second
	// remindEvery is the longest interval between heartbeats to a removed region.
	remindEvery = 10 * time.Second
	// reachableFor is how long a region counts as reachable after its last reply.
	reachableFor = heartbeatInterval + heartbeatTimeout
)

// metrics describe a region's replication progress.
type metrics struct {
	Writes  stamp.Vector  `json:"writes"`  // The sum of its slots' version vectors.
	Missing uint64        `json:"missing"` // The number of slots that it has not received.
	Late    time.Duration `json:"late"`    // The replication lag, or -1 if unknown.
}

// A heartbeat describes its sender. Requests and replies have the same form.
type heartbeat struct {
	ID      stamp.Life    `json:"id"`
	Life    stamp.Life    `json:"life"`
	Roster  roster.Roster `json:"roster"`
	Out     bool          `json:"out,omitempty"` // The sender was removed; Roster is the others'.
	Figures *metrics      `json:"figures,omitempty"`
	Clock   int64         `json:"clock"`           // Unix ms
	Fresh   bool          `json:"fresh,omitempty"` // Requests current metrics, not cached ones.
	// Ahead is a slot in which the sender has more of the receiver's writes than the receiver
	// itself seems to have.
	Ahead *pieces.Copy `json:"ahead,omitempty"`
	// Level is the region's feature level, and Protected says that its clients must authenticate to
	// write. Release 0.6.0 sends neither.
	Level     rules.Level `json:"level,omitempty"`
	Protected bool        `json:"protected,omitempty"`
}

// peerStatus is what this node has learned from its heartbeats to another region.
type peerStatus struct {
	metrics   metrics
	metricsAt time.Time     // When metrics were received, or zero.
	heard     time.Time     // When the region last replied.
	clock     time.Duration // How far the region's clock is ahead.
	problem   error         // The error of the last heartbeat.

	level     rules.Level // See heartbeat.
	protected bool
}

func (a *peerStatus) reachable() bool { return a.problem == nil && time.Since(a.heard) < reachableFor }

// unreachable reports whether heartbeats are failing. Until the first one has finished, a region is
// neither reachable nor unreachable.
func (a *peerStatus) unreachable() bool {
	return a.problem != nil || !a.heard.IsZero() && !a.reachable()
}

// A heartbeater sends and answers heartbeats. Safe for concurrent use.
type heartbeater struct {
	opt        Options
	membership *membershipStore
	links      *links
	startup    startupCheck

	mu       sync.Mutex
	others   map[stamp.Life]peerStatus
	own      metrics
	counted  time.Time // When own was computed.
	complete time.Time // All writes acknowledged before this time have arrived.
	// fetchErrors holds persistent replication errors, by source region if several regions write.
	// Key 0 is for all other cases, including a failure to join.
	fetchErrors map[stamp.Life]error
}

func newHeartbeater(o Options, l *membershipStore, ls *links) *heartbeater {
	return &heartbeater{opt: o, membership: l, links: ls, startup: make(startupCheck), others: map[stamp.Life]peerStatus{}, fetchErrors: map[stamp.Life]error{}}
}

// tasks adds a heartbeat task for each other member, and for each removed region that may not know
// of its removal.
func (g *heartbeater) tasks(s *state, wanted map[any]func(context.Context)) {
	if !s.hasRegions() {
		return
	}
	// The key includes the membership's epoch, so each change restarts the tasks, which then send
	// at once.
	type heartbeatKey struct {
		to    stamp.Life
		epoch uint64
	}
	for _, m := range s.Others() {
		wanted[heartbeatKey{m.ID, s.epoch()}] = func(ctx context.Context) {
			for ok := true; ok; ok = retry.Sleep(ctx, heartbeatInterval) {
				// send records the error. The startup check (startup.go) relies on the first metrics,
				// so they must be current.
				_ = g.send(ctx, &m, &heartbeat{Fresh: g.of(m.ID).metricsAt.IsZero()})
			}
		}
	}
	for _, m := range s.Unaware {
		wanted[heartbeatKey{m.ID, s.epoch()}] = func(ctx context.Context) {
			for b := backoff(heartbeatInterval, remindEvery); !s.Out && ctx.Err() == nil; b.Sleep(ctx) {
				_ = g.send(ctx, &m, &heartbeat{}) // The reply deletes m from Unaware, which ends the task.
			}
		}
	}
}

// of returns the last known status of a region.
func (g *heartbeater) of(id stamp.Life) peerStatus {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.others[id]
}

// metrics returns this region's metrics. Unless fresh is set, they may come from a short-lived
// cache.
func (g *heartbeater) metrics(ctx context.Context, fresh bool) (metrics, error) {
	g.mu.Lock()
	own, age := g.own, time.Since(g.counted)
	g.mu.Unlock()
	if !fresh && age < heartbeatInterval/2 {
		return own, nil
	}
	sum, err := askLocal(g.opt.Server).totals(ctx, 0)
	if err != nil {
		return own, err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if sum.Complete > 0 {
		g.complete = time.UnixMilli(sum.Complete)
	}
	// A time in the future was recorded while the clock was wrong, so the lag is unknown.
	if g.complete.UnixMilli() > latestComplete() {
		g.complete = time.Time{}
	}
	g.own, g.counted = metrics{Writes: sum.Writes, Missing: min(sum.Missing, hashslot.Count), Late: -1}, time.Now()
	if !g.complete.IsZero() {
		g.own.Late = max(time.Since(g.complete), 0)
	}
	return g.own, nil
}

// lastMetrics returns the cached metrics, however old. Recomputing them queries all shards, which
// is slow during slot migration.
func (g *heartbeater) lastMetrics() metrics {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.own
}

// noteFetchResult records a replication error or nil, and reports whether replication has changed
// between working and failing.
func (g *heartbeater) noteFetchResult(from stamp.Life, trouble error) (news bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	before := g.fetchErrors[from]
	g.fetchErrors[from] = trouble
	return (before == nil) != (trouble == nil)
}

// fetchStatus returns the time before which all acknowledged writes have arrived, and any errors
// that block replication.
func (g *heartbeater) fetchStatus() (complete time.Time, trouble error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.membership.now()
	if !s.hasRegions() || !s.Merges {
		return g.complete, g.fetchErrors[0]
	}
	for _, m := range s.Others() {
		trouble = errors.Join(trouble, g.fetchErrors[m.ID])
	}
	return g.complete, trouble
}

// fill adds this region's state to a heartbeat.
func (g *heartbeater) fill(ctx context.Context, mine *heartbeat) error {
	// The membership is worth sending even without metrics.
	if own, err := g.metrics(ctx, mine.Fresh); err == nil {
		mine.Figures = &own
	}
	s := g.membership.now()
	if !s.hasRegions() {
		return errNoRegions
	}
	mine.ID, mine.Life, mine.Roster, mine.Out, mine.Clock = s.ID, s.Life, s.Roster, s.Out, time.Now().UnixMilli()
	mine.Level, mine.Protected = g.opt.Server.Level(), g.opt.Clients.Protected()
	return nil
}

// send exchanges heartbeats with a region, and records the outcome. The caller may set Fresh and
// Ahead in mine.
func (g *heartbeater) send(ctx context.Context, to *roster.Member, mine *heartbeat) error {
	within, cancel := context.WithTimeout(ctx, heartbeatTimeout)
	defer cancel()
	theirs, ahead, err := g.exchange(within, to, mine)
	if err == nil {
		err = g.mergeMembership(theirs)
	}
	if s := g.membership.now(); err == nil && theirs.Out && s.hasRegions() && !s.Out && s.Member(to.ID) != nil {
		err = errors.New("it was restored from older files and has stepped down")
	}
	if ctx.Err() != nil {
		return err // Cancellation says nothing about the region.
	}
	if err != nil && within.Err() != nil {
		err = errors.New("it does not respond")
	}
	g.mu.Lock()
	a := g.others[to.ID]
	news := (a.problem == nil) != (err == nil)
	if a.problem = err; err == nil {
		a.level, a.protected = theirs.Level, theirs.Protected
		if a.heard, a.clock = time.Now(), ahead; theirs.Figures != nil {
			a.metrics, a.metricsAt = *theirs.Figures, a.heard
		}
	}
	g.others[to.ID] = a
	g.mu.Unlock()
	switch {
	case err != nil:
		if g.links.forget(to.ID); news {
			g.opt.Logger.Warn("a region is unreachable", "region", to.Name, "reason", err)
		}
	case news:
		g.opt.Logger.Info("a region is reachable again", "region", to.Name)
	}
	return err
}

// exchange sends a heartbeat, and returns the reply and how far the other region's clock is ahead.
func (g *heartbeater) exchange(ctx context.Context, to *roster.Member, mine *heartbeat) (theirs *heartbeat, ahead time.Duration, err error) {
	if err := g.fill(ctx, mine); err != nil {
		return nil, 0, err
	}
	request, err := json.Marshal(mine)
	if err != nil {
		return nil, 0, err
	}
	l, err := g.links.take(ctx, to, g.membership.now().Seeds)
	if err != nil {
		return nil, 0, err
	}
	defer g.links.give(l)
	sent := time.Now()
	answer, err := l.call(ctx, callHeartbeat, request)
	// The node that was called has stopped responding, but another one of its region is available.
	if errors.Is(err, errAbandoned) {
		return g.exchange(ctx, to, mine)
	}
	if err != nil {
		return nil, 0, err
	}
	theirs = &heartbeat{}
	if json.Unmarshal(answer, theirs) != nil || theirs.ID != to.ID {
		return nil, 0, errors.New("a different region responds at its address")
	}
	// The remote clock was read at some point during the round trip, so only an offset beyond that
	// interval is certain.
	switch clock := time.UnixMilli(theirs.Clock); {
	case clock.Before(sent.Add(-time.Millisecond)):
		ahead = clock.Sub(sent)
	case clock.After(time.Now()):
		ahead = time.Until(clock)
	}
	return theirs, ahead, nil
}

// mergeMembership validates a heartbeat, and merges its membership into this region's.
func (g *heartbeater) mergeMembership(theirs *heartbeat) error {
	if err := theirs.Roster.Check(); err != nil {
		return err
	}
	if theirs.Figures != nil && theirs.Figures.Writes.Check() != nil {
		return pieces.ErrForm
	}
	edit := func(r *roster.Region) error {
		if theirs.Out {
			return r.HearOut(&theirs.Roster, theirs.ID, theirs.Life)
		}
		// If theirs lists a later incarnation of this region, this region was restored from files
		// that predate it. It may adopt that incarnation if it has not written since it started, or
		// accepts no writes. Otherwise, Hear removes it, so that two running instances of a region
		// cannot keep superseding each other.
		if !g.startup.done() || !r.Takes() {
			r.Recall(&theirs.Roster)
		}
		return r.Hear(&theirs.Roster, theirs.ID, theirs.Life)
	}
	// Usually nothing changes, and no request to the shard that stores the membership is needed.
	if s := g.membership.now(); s.hasRegions() {
		next := s.Region.Clone()
		if err := edit(&next); err != nil || reflect.DeepEqual(next, s.Region) {
			return err
		}
	}
	_, err := g.membership.change(edit)
	return err
}

// answer handles a heartbeat from another region, and returns the reply.
func (g *heartbeater) answer(ctx context.Context, theirs *heartbeat) (*heartbeat, error) {
	if err := g.mergeMembership(theirs); err != nil {
		return nil, err
	}
	if theirs.Ahead != nil && theirs.Ahead.Slot < hashslot.Count {
		if err := g.checkLostWrites(ctx, theirs.Roster.View(), theirs.Ahead); err != nil {
			return nil, err
		}
	}
	mine := &heartbeat{Fresh: theirs.Fresh}
	return mine, g.fill(ctx, mine)
}

// checkLostWrites marks this region as restored if another region's version of a slot has writes of
// this region that the local slot lacks. That happens after a restore from a backup, or when a
// power failure loses unsynced writes.
func (g *heartbeater) checkLostWrites(ctx context.Context, view uint64, theirs *pieces.Copy) error {
	own, err := askLocal(g.opt.Server).vector(ctx, theirs.Slot)
	if err != nil {
		return err
	}
	_, err = g.membership.change(func(r *roster.Region) error {
		if r.Takes() && r.View() == view && !own.Has(theirs.Vector.Of(r.Life).Stamp) {
			r.Lost()
		}
		return nil
	})
	return err
}

// sendAll sends heartbeats to all other regions in parallel, and returns the failures by region ID.
func (g *heartbeater) sendAll(ctx context.Context, s *state) map[stamp.Life]error {
	others := s.Others()
	errs := make([]error, len(others))
	var wg sync.WaitGroup
	for i := range others {
		wg.Go(func() { errs[i] = g.send(ctx, &others[i], &heartbeat{Fresh: true}) }) // Ends within heartbeatTimeout; waited for below.
	}
	wg.Wait()
	silent := map[stamp.Life]error{}
	for i, err := range errs {
		if err != nil {
			silent[others[i].ID] = err
		}
	}
	return silent
}
