package regions

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/store"
)

// A starting node cannot tell whether its files are current or were restored from a backup. Before
// it serves clients in a writing region, it therefore checks with the other regions that its region
// still has that role, and has not lost writes that they have received. This startup check times
// out, because a disconnected region must be able to start. Heartbeats (heartbeat.go) handle a loss
// that is discovered later.
//
// A node does not know whether there are regions until it has read its log, so every node with a
// region secret runs the check. Without a local majority the check cannot finish, and clients get
// the same errors as they would without the secret.

const (
	startupUnreachableTimeout = 3 * time.Second  // While other regions are unreachable.
	startupSlowTimeout        = 20 * time.Second // While they, or the local shards, are only slow.
)

// startupCheck is closed when this node has finished the check.
type startupCheck chan struct{}

func (w startupCheck) done() bool {
	select {
	case <-w:
		return true
	default:
		return false
	}
}

// wait waits up to clientWaitTimeout for the check, and reports whether it has finished.
func (w startupCheck) wait(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, clientWaitTimeout)
	defer cancel()
	select {
	case <-w:
	case <-ctx.Done():
	}
	return w.done()
}

// Asleep reports whether the startup check is still pending. Until it has finished, the node must
// not make background writes either, such as deleting the many expired keys in restored files.
func (r *Regions) Asleep() bool { return r.sessions.starting() }

func (ss *sessions) starting() bool {
	return MayBeRegion(ss.opt.Config.Current()) && !ss.startup.done()
}

// awaitStartupCheck blocks a client until the check has finished, or returns why its commands
// cannot run. It gets that error from a membership read rather than by trying the commands, which
// would execute if a majority appeared meanwhile.
func (ss *sessions) awaitStartupCheck() error {
	if _, err := ss.membership.fresh(); errors.Is(err, store.ErrNotLeader) || errors.Is(err, store.ErrNoQuorum) || errors.Is(err, store.ErrLoading) {
		return err
	}
	if ss.membership.nudge(); !ss.startup.wait(ss.forwarder.ctx) {
		return store.ErrLoading
	}
	return nil
}

// MayBeRegion reports whether a node with these settings can be part of a region.
func MayBeRegion(s *config.Settings) bool { return s.Region.Secret != "" && !s.ClusterEnabled }

// startupTask adds the task that runs the check, unless it has finished.
func (r *Regions) startupTask(wanted map[any]func(context.Context)) {
	if !r.Asleep() {
		return
	}
	wanted[r.sessions.startup] = func(ctx context.Context) {
		for b := backoff(pollFast, pollNormal); r.checkAtStartup(ctx) != nil && b.Sleep(ctx); {
		}
		if ctx.Err() == nil && !r.sessions.startup.done() {
			close(r.sessions.startup)
			r.membership.nudge()
		}
	}
}

// checkAtStartup runs the check. It returns an error if the check must be repeated, because the
// first shard, which stores the region membership, is unavailable or the membership has changed.
//
// A region counts its writes per incarnation (Life), and heartbeats report how many of them each
// other region has received. If one has more than this region, writes were lost here. The check
// then records that in the membership (Lost), which stops this region's writes until it has
// recovered.
func (r *Regions) checkAtStartup(ctx context.Context) error {
	s, err := r.membership.fresh()
	if err != nil || !s.hasRegions() {
		return err
	}
	// Ask the other nodes of this region which forwarded writes were acknowledged but have not been
	// replicated back yet (pending.go), so that reads on this node do not miss them. A region that
	// executes no writes (Takes) has nothing else to check.
	if r.sessions.forwarder.sharePending(marks{}, true); !s.Takes() {
		return nil
	}
	began := time.Now()
	within, cancel := context.WithTimeout(ctx, startupSlowTimeout)
	defer cancel()
	for b := backoff(pollFast, pollNormal); ; {
		// silent means that some region has not reported its count yet, and slow that such a region
		// is not known to be unreachable. theirs is the highest reported count.
		silent, slow := false, false
		var theirs uint64
		for _, m := range s.Others() { // The heartbeat tasks contact them.
			switch a := r.heartbeats.of(m.ID); {
			case !a.metricsAt.IsZero():
				theirs = max(theirs, a.metrics.Writes.Of(s.Life).Writes)
			case m.Said > 0: // A region that has only asked to join is not awaited.
				silent, slow = true, slow || !a.unreachable()
			}
		}
		// Read the local count last: unless writes were lost, it is at least any earlier remote
		// count.
		own, err := r.heartbeats.metrics(ctx, true)
		switch {
		case err == nil && theirs > own.Writes.Of(s.Life).Writes:
			// This must apply even if heartbeats have changed the epoch meanwhile.
			_, err := r.membership.change(func(region *roster.Region) error {
				if region.Life == s.Life && region.Takes() {
					region.Lost()
				}
				return nil
			})
			return err
		case r.membership.now().epoch() != s.epoch():
			return errOtherView
		case err == nil && !slow && (!silent || time.Since(began) > startupUnreachableTimeout), !b.Sleep(within):
			// The files may still be outdated. Remember their state, so that the writes that only
			// this region has can be counted later (only_here.go).
			if silent {
				r.noteStartingPoint(ctx)
			}
			return nil
		}
	}
}
