package core

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// This file proposes changes to the slot map, the record of the cluster's nodes, shards and slot
// owners. A separate Raft group, the control group, stores the map, so a change needs its leader.
//
// Commands that change the cluster wait for an election instead of failing. A client only sees a
// short delay, whereas an error would make redis-cli --cluster abort halfway. Changes with an
// unknown outcome are retried, so they must be safe to repeat.

const (
	attemptTakes = 10 * time.Second // Timeout of one attempt, in case the leader has died.
	attemptAgain = 20 * time.Millisecond
	// ElectionWait is how long commands without a longer timeout wait for a leader.
	ElectionWait = 15 * time.Second
)

// ProposeRetry is like Propose, but retries across elections until ctx ends.
func (w MapWriter) ProposeRetry(ctx context.Context, ch slots.Change) error {
	return w.ProposeUntil(ctx, ch, nil)
}

// ProposeUntil is like ProposeRetry for a change that is rejected if it was already made. made
// reports whether a map contains the change.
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
			if unclear {
				err = store.ErrUncertain // An earlier attempt may have committed.
			}
		case MatchesAny(err, UncertainErrors...):
			unclear = true
		case unclear && made != nil && w.NewestHas(ctx, made):
			return nil
		case unclear && made != nil && (ctx.Err() != nil || w.Stopping()):
			return store.ErrUncertain // NewestHas may not have seen the newest map.
		case unclear && slots.StaleTerm(err) != nil:
			// The client's CLIENT OPERATOR-TERM is outdated, but an earlier attempt may have
			// committed while it was valid.
			return store.ErrUncertain
		default:
			return err
		}
		// A removed node never hears from a leader.
		if w.Sleep(ctx, attemptAgain); ctx.Err() != nil || w.Stopping() || w.Removed() {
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

// NewestHas reports whether the newest slot map satisfies made. It asks the control group's leader
// for the newest version, and waits until this node has applied it. If ctx ends or the node stops
// first, the result describes the local map.
func (w MapWriter) NewestHas(ctx context.Context, made func(*slots.Map) bool) bool {
	for {
		version, known := w.NewestVersion(ctx)
		end := Elapsed(attemptAgain)
		w.WaitUntil(ctx, func() bool { return made(w.Map()) || known && w.Map().Version >= version || !known && end() })
		if has := made(w.Map()); has || known || ctx.Err() != nil || w.Stopping() {
			return has
		}
	}
}

// NoLeaderErrors lists the errors that mean a change was not made because the group had no leader.
var NoLeaderErrors = []error{ErrNoCluster, errNoControl, errNotInLead, store.ErrNotLeader, store.ErrClosed, store.ErrNoQuorum, store.ErrLoading, peer.ErrNotDelivered, peer.ErrRelayNotDelivered}

// UncertainErrors lists the errors after which the outcome of a change is unknown.
var UncertainErrors = []error{store.ErrUncertain, peer.ErrTimeout, peer.ErrConnectionLost, context.DeadlineExceeded, context.Canceled, peer.ErrRelayUnanswered}

// MatchesAny reports whether err, which may come from another node, matches any of these.
func MatchesAny(err error, these ...error) bool {
	return err != nil && slices.ContainsFunc(these, func(one error) bool { return errors.Is(err, one) })
}

// AssignFree assigns unassigned slots to a node.
func (w MapWriter) AssignFree(ctx context.Context, id string, its []slots.Range) error {
	return w.ProposeUntil(ctx, slots.Change{Assign: id, Slots: its}, func(m *slots.Map) bool {
		home := m.HomeOf(id)
		return home != nil && !slices.ContainsFunc(its, func(r slots.Range) bool {
			return slices.ContainsFunc(m.Slots[r.First:r.Last+1], func(group uint32) bool { return group != home.ID })
		})
	})
}

// ReclaimFree assigns to this node those of the given slots that are unassigned. A node that gives
// up its slots in order to leave its cluster calls it if it has to stay.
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

// CheckSlotMoves returns an error if the cluster cannot move slots yet.
func (w MapWriter) CheckSlotMoves() error {
	m := w.Map()
	if m.Cluster == "" {
		return fmt.Errorf("TRYAGAIN %w", ErrNoCluster)
	}
	if l := rules.OrFirst(m.Level); !l.Has(rules.MovesSlots) {
		return fmt.Errorf("this cluster has feature level %d, but moving slots requires %d: the level rises "+
			"when all nodes run release %s or later, unless quorate-feature-level limits it",
			l, rules.MovesSlots, rules.MovesSlots.Release())
	}
	return nil
}

// ConfirmMaster makes a promotion permanent. It applies to a node with the replica role (CLUSTER
// REPLICATE) that currently leads a shard in place of its primary. Clients see that node as a
// primary, so what they assign to it must not depend on when the former primary returns. It does
// nothing for other nodes.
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
