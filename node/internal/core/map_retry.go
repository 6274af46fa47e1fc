package core

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/rules"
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
	ElectionWait = 15 * time.Second
)

// ProposeRetry is change that waits for a leader of the control group until ctx ends.
func (w MapWriter) ProposeRetry(ctx context.Context, ch slots.Change) error {
	return w.ProposeUntil(ctx, ch, nil)
}

// ProposeUntil is insist for a change that is refused when it is made already. made reports whether a map has it.
func (w MapWriter) ProposeUntil(ctx context.Context, ch slots.Change, made func(*slots.Map) bool) error {
	unclear := false
	for {
		within, cancel := context.WithTimeout(ctx, attemptTakes)
		err := w.Propose(within, ch)
		cancel()
		switch {
		case err == nil:
			return nil
		case MatchesAny(err, NoLeaderErrors...):
		case MatchesAny(err, UncertainErrors...):
			unclear = true
		case unclear && made != nil && w.NewestHas(ctx, made):
			return nil
		case unclear && slots.StaleTerm(err) != nil: // an attempt before may have been made in time
			return store.ErrUncertain
		default:
			return err
		}
		if w.Sleep(ctx, attemptAgain); ctx.Err() != nil || w.Stopping() || w.Removed() { // who was removed hears of no leader
			return err
		}
	}
}

// AwaitApplied waits until this node has applied a change that is already committed. made reports
// whether a map shows the change. A later change may undo it, so the wait also ends once this node
// has the newest map.
func (w MapWriter) AwaitApplied(ctx context.Context, made func(*slots.Map) bool) error {
	briefly, cancel := context.WithTimeout(ctx, attemptAgain)
	defer cancel()
	if PollFast(briefly, func() bool { return made(w.Map()) }) || w.NewestHas(ctx, made) {
		return nil
	}
	if w.Stopping() {
		return ErrStopping
	}
	return ctx.Err()
}

// NewestHas reports whether the newest map has something.
func (w MapWriter) NewestHas(ctx context.Context, made func(*slots.Map) bool) bool {
	for {
		version, known := w.NewestVersion(ctx)
		end := Elapsed(attemptAgain)
		if w.WaitUntil(ctx, func() bool { return made(w.Map()) || known && w.Map().Version >= version || !known && end() }); known || ctx.Err() != nil || w.Stopping() {
			return made(w.Map())
		}
	}
}

// NoLeaderErrors are errors by which a change wasn't made because the group had no leader.
var NoLeaderErrors = []error{ErrNoCluster, errNoControl, errNotInLead, store.ErrNotLeader, store.ErrClosed, store.ErrNoQuorum, store.ErrLoading, peer.ErrNotDelivered}

// UncertainErrors are errors by which nobody knows whether a change was made.
var UncertainErrors = []error{store.ErrUncertain, peer.ErrTimeout, peer.ErrConnectionLost, context.DeadlineExceeded, context.Canceled}

// MatchesAny reports whether an error is one of those, or has the text of one: another node may have said it.
func MatchesAny(err error, these ...error) bool {
	return err != nil && slices.ContainsFunc(these, func(one error) bool { return errors.Is(err, one) || strings.Contains(err.Error(), one.Error()) })
}

// AssignFree gives a node slots that nobody serves.
func (w MapWriter) AssignFree(ctx context.Context, id string, its []slots.Range) error {
	return w.ProposeUntil(ctx, slots.Change{Assign: id, Slots: its}, func(m *slots.Map) bool {
		home := m.HomeOf(id)
		return home != nil && !slices.ContainsFunc(its, func(r slots.Range) bool {
			return slices.ContainsFunc(m.Slots[r.First:r.Last+1], func(group uint32) bool { return group != home.ID })
		})
	})
}

// ReclaimFree gives this node those of its slots again that nobody serves.
func (w MapWriter) ReclaimFree(ctx context.Context, own []slots.Range) error {
	m := w.Map()
	free := slots.RangesWhere(func(slot int) bool {
		return m.Slots[slot] == 0 && slices.ContainsFunc(own, func(r slots.Range) bool { return r.First <= slot && slot <= r.Last })
	})
	if free == nil {
		return nil
	}
	return w.AssignFree(ctx, w.ID(), free)
}

// CheckSlotMoves returns why slots can't change their group yet.
func (w MapWriter) CheckSlotMoves() error {
	m := w.Map()
	if m.Cluster == "" {
		return errors.New("TRYAGAIN this node belongs to no cluster yet")
	}
	if l := rules.OrFirst(m.Level); !l.Has(rules.MovesSlots) {
		return fmt.Errorf("this cluster has feature level %d, but moving slots requires %d: the level rises "+
			"when all nodes run release %s or later, unless quorate-feature-level limits it",
			l, rules.MovesSlots, rules.MovesSlots.Release())
	}
	return nil
}

// ConfirmMaster has a replica that leads in the place of its master keep that place. Clients see a master there, and what they give
// it must not depend on when the former master comes back. For other nodes it does nothing.
func (w MapWriter) ConfirmMaster(ctx context.Context, id string) error {
	m := w.Map()
	if node := m.Nodes[id]; node == nil || node.Of == "" || m.MasterOf(node) != nil {
		return nil
	}
	if err := w.ProposeRetry(ctx, slots.Change{Follow: &slots.Follow{Node: id, Lead: true}}); err != nil {
		return err
	}
	return w.AwaitApplied(ctx, func(m *slots.Map) bool { return m.Nodes[id] == nil || m.Nodes[id].Of == "" })
}
