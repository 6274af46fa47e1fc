package regions

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/regions/roster"
	"github.com/quorate/quorate/store"
)

// A node that starts can't tell whether its files are the newest, or were put back from a backup. So before it lets clients in at a region that writes, it
// asks the others whether that is still so, and whether they have writes of this region that it lacks. It doesn't insist: a region that is cut off has to be
// able to start. What it finds out only later, it finds out in greet.go. Until it has read its log it doesn't even know whether there are regions, so this
// holds for all nodes that have their secret. Without a majority it can't find out: then its clients hear what they would without the secret.

const (
	wakeWithin       = 3 * time.Second  // the others are asked while they aren't reached,
	wakeSlowlyWithin = 20 * time.Second // and while they or this region's own shards are only slow
)

// waking is whether this node has done that.
type waking chan struct{}

func (w waking) over() bool {
	select {
	case <-w:
		return true
	default:
		return false
	}
}

// wait reports whether it is over in the time that a client waits.
func (w waking) wait(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, homeWithin)
	defer cancel()
	select {
	case <-w:
	case <-ctx.Done():
	}
	return w.over()
}

// Asleep reports whether the node hasn't asked yet, and so must write nothing by itself either: in old files much has expired.
func (r *Regions) Asleep() bool { return r.sessions.asleep() }

func (ss *sessions) asleep() bool { return MayBeRegion(ss.opt.Config.Current()) && !ss.waking.over() }

// awaitWaking has a client wait until the node has asked, or returns why its commands can't run. They aren't tried at the groups to find that out: a
// majority might come meanwhile, and run them.
func (ss *sessions) awaitWaking() error {
	if _, err := ss.ledger.fresh(); errors.Is(err, store.ErrNotLeader) || errors.Is(err, store.ErrNoQuorum) || errors.Is(err, store.ErrLoading) {
		return err
	}
	if ss.ledger.nudge(); !ss.waking.wait(ss.home.ctx) {
		return store.ErrLoading
	}
	return nil
}

// MayBeRegion reports whether a node with some settings can take part in regions.
func MayBeRegion(s *config.Settings) bool { return s.Region.Secret != "" && !s.ClusterEnabled }

// wakeTask adds it, once.
func (r *Regions) wakeTask(wanted map[any]func(context.Context)) {
	if !r.Asleep() {
		return
	}
	wanted[r.sessions.waking] = func(ctx context.Context) {
		for b := backoff(lookSoon, lookOften); !planted.On(planted.RestoredDoesNotAsk) && r.wake(ctx) != nil && b.Sleep(ctx); {
		}
		if ctx.Err() == nil && !r.sessions.waking.over() {
			close(r.sessions.waking)
			r.ledger.nudge()
		}
	}
}

// wake returns an error while this region itself doesn't answer.
func (r *Regions) wake(ctx context.Context) error {
	s, err := r.ledger.fresh()
	if err != nil || !s.has() {
		return err
	}
	if r.sessions.home.sharePending(marks{}, true); !s.Takes() {
		return nil
	}
	began := time.Now()
	within, cancel := context.WithTimeout(ctx, wakeSlowlyWithin)
	defer cancel()
	for b := backoff(lookSoon, lookOften); ; {
		silent, slow := false, false
		var theirs uint64
		for _, m := range s.Others() { // the greeter asks them
			switch a := r.greeter.of(m.ID); {
			case !a.told.IsZero():
				theirs = max(theirs, a.figures.Writes.Of(s.Life).Writes)
			case m.Said > 0:
				silent, slow = true, slow || !a.lost()
			}
		}
		own, err := r.greeter.figures(ctx, true) // after theirs, which were no more at any time
		switch {
		case err == nil && theirs > own.Writes.Of(s.Life).Writes:
			_, err := r.ledger.change(func(region *roster.Region) error { // whatever else the greetings have changed
				if region.Life == s.Life && region.Takes() {
					region.Lost()
				}
				return nil
			})
			return err
		case r.ledger.now().epoch() != s.epoch():
			return errOtherView
		case err == nil && !slow && (!silent || time.Since(began) > wakeWithin), !b.Sleep(within):
			if silent {
				r.noteStartingPoint(ctx)
			}
			return nil
		}
	}
}
