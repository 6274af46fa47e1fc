package migration

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// This file implements CLUSTER ADDSLOTS and DELSLOTS, and starts, steers and cancels slot
// migrations. All nodes share one replicated slot map, so a command at one node applies to the
// whole cluster. A migration is only recorded in that map here, and its source shards carry it out.
//
// Until an operator assigns slots, the map is not Claimed, and all slots are served by default. The
// commands that assign and unassign slots keep this node from joining another cluster meanwhile
// (BlockJoins), because their changes would be lost.

// Slots implements the operator commands that assign, unassign and move slots.
type Slots struct {
	n         core.MapWriter
	leaders   *core.Leaders
	join      slotsJoin
	bootstrap slotsBootstrap

	assigning assigning     // Queued assignments of single slots; see setslot.go.
	released  releasedSlots // Slots that were unassigned through other nodes; see delslots.go.

	leadMissed atomic.Pointer[time.Time] // When AwaitLead last ended without the leadership.
}

// The methods of other parts that Slots calls.
type (
	slotsJoin interface {
		Pristine() bool
		IsJoining() bool
		ReleaseDefaultSlots(ctx context.Context) error
		BlockJoins(ctx context.Context) (done func(), err error)
	}
	slotsBootstrap interface{ EnsureClustered() error }
)

// NewSlots returns the Slots of a node.
func NewSlots(n core.MapWriter, leaders *core.Leaders, join slotsJoin,
	bootstrap slotsBootstrap) Slots {
	return Slots{n: n, leaders: leaders, join: join, bootstrap: bootstrap}
}

// RegisterServices registers this part's handlers on the peer port.
func (s *Slots) RegisterServices() {
	if s.n.ClusterMode() {
		s.n.Mux.HandleInline(core.SvcAssigned, s.serveAssigned)
	}
}

// AddSlots implements CLUSTER ADDSLOTS. redis-cli --cluster fix sends one slot at a time, so a
// rapid sequence of single slots goes to SetSlot, which queues them and assigns them in batches.
func (s *Slots) AddSlots(ctx context.Context, ranges []slots.Range) error {
	inRow := time.Since(s.assigning.lastAdded()) < rowEnds
	defer s.assigning.noteAdded()
	if inRow && slots.Count(ranges) == 1 {
		return s.SetSlot(ctx, ranges[0].First, s.n.ID())
	}
	done, err := s.join.BlockJoins(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err := s.n.CheckSlotMoves(); err != nil {
		return err
	}
	if err := s.n.ConfirmMaster(ctx, s.n.ID()); err != nil {
		return err
	}
	// The first explicit assignment ends the default. Unassign the slots that are served only by
	// default, so that the requested ones are free.
	if s.join.Pristine() || !s.n.Map().Claimed {
		if err := s.join.ReleaseDefaultSlots(ctx); err != nil {
			return err
		}
	}
	if err := s.n.AssignFree(ctx, s.n.ID(), ranges); err != nil {
		return err
	}
	return s.awaitSlot(ctx, ranges[0].First)
}

// DelSlots unassigns slots. Their keys are kept, in case the same node gets the slots again.
func (s *Slots) DelSlots(ctx context.Context, ranges []slots.Range) error {
	done, err := s.join.BlockJoins(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err := s.n.CheckSlotMoves(); err != nil {
		return err
	}
	m := s.n.Map()
	for _, id := range m.GroupIDs() {
		its := slots.RangesWhere(func(slot int) bool {
			for _, r := range ranges {
				if r.First <= slot && slot <= r.Last {
					return m.Slots[slot] == id
				}
			}
			return false
		})
		if its == nil {
			continue
		}
		// Ask the shard to give up its part of the slots. A failure does not matter if they are
		// unassigned anyway: scripts for Redis send the command to all nodes at once, so another
		// node may have done it.
		if err := s.leaders.CallWithRetry(ctx, id, core.SvcGive, GiveRequest{Group: id, Slots: its}); err != nil && !s.n.NewestHas(ctx, unserved(its)) {
			return err
		}
	}
	// For those scripts, a node accepts one DELSLOTS for slots that another node has unassigned
	// (s.released). This node has had its command, so it forgets the slots. Wait for the map first,
	// or this node would attribute the change to another node.
	s.n.NewestHas(ctx, unserved(ranges))
	s.released.forget(ranges)
	return nil
}

// unserved returns a condition that holds if a map assigns none of the slots.
func unserved(ranges []slots.Range) func(*slots.Map) bool {
	return func(m *slots.Map) bool {
		return !slices.ContainsFunc(ranges, func(r slots.Range) bool {
			return slices.ContainsFunc(m.Slots[r.First:r.Last+1], func(group uint32) bool { return group != 0 })
		})
	}
}

// awaitSlot waits until a slot's owner in the map serves it.
func (s *Slots) awaitSlot(ctx context.Context, slot int) error {
	if err := s.n.AwaitApplied(ctx, func(m *slots.Map) bool { return m.Slots[slot] != 0 }); err != nil {
		return err
	}
	m := s.n.Map()
	group := m.Slots[slot]
	if group == 0 { // A later DELSLOTS has removed it.
		return nil
	}
	return s.leaders.CallWithRetry(ctx, group, core.SvcOwn, ownRequest{group, m.RangesOf(group), m.Epoch})
}

// MoveSlots starts migrating slots and their keys to a node, and returns the migration's ID.
func (s *Slots) MoveSlots(ctx context.Context, to string, ranges []slots.Range, rate int64) (string, error) {
	if err := s.n.CheckSlotMoves(); err != nil {
		return "", err
	}
	if m := s.n.Map(); !s.n.ClusterMode() && m.HomeOf(to) == nil { // The node needs a new shard.
		if err := s.mayShard(len(m.Groups) + 1); err != nil {
			return "", err
		}
	}
	if err := s.n.ConfirmMaster(ctx, to); err != nil {
		return "", err
	}
	id := datadir.NewID()
	err := s.n.ProposeUntil(ctx, slots.Change{Move: &slots.Move{ID: id, Node: to, Slots: ranges, Rate: rate, Began: time.Now().UnixMilli()}},
		func(m *slots.Map) bool { return m.MoveOf(id) != nil })
	if err != nil {
		return "", err
	}
	if !core.Poll(ctx, func() bool { return s.n.Map().MoveOf(id) != nil }) {
		return "", ctx.Err()
	}
	return id, nil
}

// AwaitMove waits until a migration ends, and returns an error unless it completed.
func (s *Slots) AwaitMove(ctx context.Context, id string) error {
	for {
		switch mv := s.n.Map().MoveOf(id); {
		case mv == nil || mv.State == "completed":
			return nil
		case mv.Ended != 0 && mv.Error != "":
			return errors.New(mv.Error)
		case mv.Ended != 0:
			return fmt.Errorf("the move was %s", mv.State)
		}
		if !s.n.Sleep(ctx, core.LeaderPoll) {
			if s.n.Stopping() {
				return errors.New("the node is stopping")
			}
			return ctx.Err()
		}
	}
}

// SteerMove changes a migration's rate limit, and pauses or resumes it.
func (s *Slots) SteerMove(ctx context.Context, id string, rate int64, paused bool) error {
	return s.n.ProposeRetry(ctx, slots.Change{Move: &slots.Move{ID: id, Rate: rate, Paused: paused}})
}

// CancelMove cancels a migration. Slots that have already moved are not moved back.
func (s *Slots) CancelMove(ctx context.Context, id string) error {
	return s.n.ProposeUntil(ctx, slots.Change{EndMove: &slots.EndMove{ID: id, State: "cancelled", At: time.Now().UnixMilli()}}, func(m *slots.Map) bool {
		mv := m.MoveOf(id)
		return mv == nil || mv.State == "cancelled"
	})
}
