package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// Commands that change the cluster wait for an election instead of failing because of it: to a client the server is slow for a moment,
// while redis-cli --cluster gives up half way after an error. What isn't known to be done is tried again, so each of these changes is
// harmless the second time.

const (
	attemptTakes = 10 * time.Second // at the most, until the change is tried again: its leader may be dead
	attemptAgain = 20 * time.Millisecond
	// electionTakes is how long commands wait for a leader that nobody waits longer for.
	electionTakes = 15 * time.Second
)

// insist is change that waits for a leader of the control group until ctx ends.
func (w mapWriter) insist(ctx context.Context, ch slots.Change) error {
	return w.insistOn(ctx, ch, nil)
}

// insistOn is insist for a change that is refused when it is made already. made reports whether a map has it.
func (w mapWriter) insistOn(ctx context.Context, ch slots.Change, made func(*slots.Map) bool) error {
	unclear := false
	for {
		within, cancel := context.WithTimeout(ctx, attemptTakes)
		err := w.change(within, ch)
		cancel()
		switch {
		case err == nil:
			return nil
		case mentions(err, unled...):
		case mentions(err, unanswered...):
			unclear = true
		case unclear && made != nil && w.newestHas(ctx, made):
			return nil
		case unclear && slots.StaleTerm(err) != nil: // an attempt before may have been made in time
			return store.ErrUncertain
		default:
			return err
		}
		if w.pause(ctx, attemptAgain); ctx.Err() != nil || w.stopping() || w.removed() { // who was removed hears of no leader
			return err
		}
	}
}

// awaitApplied waits until this node has applied a change that is already committed. made reports
// whether a map shows the change. A later change may undo it, so the wait also ends once this node
// has the newest map.
func (w mapWriter) awaitApplied(ctx context.Context, made func(*slots.Map) bool) error {
	briefly, cancel := context.WithTimeout(ctx, attemptAgain)
	defer cancel()
	if soon(briefly, func() bool { return made(w.Map()) }) || w.newestHas(ctx, made) {
		return nil
	}
	if w.stopping() {
		return errStopping
	}
	return ctx.Err()
}

// newestHas reports whether the newest map has something.
func (w mapWriter) newestHas(ctx context.Context, made func(*slots.Map) bool) bool {
	for {
		version, known := w.newestMap(ctx)
		end := failedFor(attemptAgain)
		if w.await(ctx, func() bool { return made(w.Map()) || known && w.Map().Version >= version || !known && end() }); known || ctx.Err() != nil || w.stopping() {
			return made(w.Map())
		}
	}
}

// unled are errors by which a change wasn't made because the group had no leader.
var unled = []error{errNoCluster, errNoControl, errNotInLead, store.ErrNotLeader, store.ErrClosed, store.ErrNoQuorum, store.ErrLoading, peer.ErrNotDelivered}

// unanswered are errors by which nobody knows whether a change was made.
var unanswered = []error{store.ErrUncertain, peer.ErrTimeout, peer.ErrConnectionLost, context.DeadlineExceeded, context.Canceled}

// mentions reports whether an error is one of those, or has the text of one: another node may have said it.
func mentions(err error, these ...error) bool {
	return err != nil && slices.ContainsFunc(these, func(one error) bool { return errors.Is(err, one) || strings.Contains(err.Error(), one.Error()) })
}

// assignFree gives a node slots that nobody serves.
func (w mapWriter) assignFree(ctx context.Context, id string, its []slots.Range) error {
	return w.insistOn(ctx, slots.Change{Assign: id, Slots: its}, func(m *slots.Map) bool {
		home := m.HomeOf(id)
		return home != nil && !slices.ContainsFunc(its, func(r slots.Range) bool {
			return slices.ContainsFunc(m.Slots[r.First:r.Last+1], func(group uint32) bool { return group != home.ID })
		})
	})
}
