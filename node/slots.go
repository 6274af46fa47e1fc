package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorate/quorate/node/datadir"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// Slots does what operators say about slots: which node serves them, and which may have them.
type Slots struct {
	n         mapWriter
	leaders   *leaders
	join      slotsJoin
	bootstrap slotsBootstrap

	assigning assigning
	released  releasedSlots
}

// The methods of other parts that Slots calls.
type (
	slotsJoin interface {
		Pristine() bool
		isJoining() bool
		release(ctx context.Context) error
		stayHere(ctx context.Context) (done func(), err error)
	}
	slotsBootstrap interface{ beSeveral() error }
)

// newSlots returns the Slots of a node.
func newSlots(n mapWriter, leaders *leaders, join slotsJoin,
	bootstrap slotsBootstrap) Slots {
	return Slots{n: n, leaders: leaders, join: join, bootstrap: bootstrap}
}

// registerServices registers this part's handlers on the peer port.
func (s *Slots) registerServices() {
	if s.n.clusterMode() {
		s.n.mux.HandleInline(svcAssigned, s.serveAssigned)
	}
}

// What operators ask of a node about slots: to serve them, not to, and to move them to others.

// AddSlots has a node serve slots that nobody serves: CLUSTER ADDSLOTS. redis-cli --cluster fix sends one slot after the other,
// which are served together in a moment.
func (s *Slots) AddSlots(ctx context.Context, ranges []slots.Range) error {
	inRow := time.Since(s.assigning.lastAdded()) < rowEnds
	defer s.assigning.noteAdded()
	if inRow && slots.Count(ranges) == 1 {
		return s.SetSlot(ctx, ranges[0].First, s.n.ID())
	}
	done, err := s.join.stayHere(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err := s.n.mayMoveSlots(); err != nil {
		return err
	}
	if err := s.n.confirmMaster(ctx, s.n.ID()); err != nil {
		return err
	}
	if s.join.Pristine() || !s.n.Map().Claimed {
		if err := s.join.release(ctx); err != nil {
			return err
		}
	}
	if err := s.n.assignFree(ctx, s.n.ID(), ranges); err != nil {
		return err
	}
	return s.awaitSlot(ctx, ranges[0].First)
}

// DelSlots has nobody serve slots any more. Their keys stay where they are, in case that the same node gets the slots again.
func (s *Slots) DelSlots(ctx context.Context, ranges []slots.Range) error {
	done, err := s.join.stayHere(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err := s.n.mayMoveSlots(); err != nil {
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
		// Scripts for Redis tell each node, at the same moment: then another one has done it.
		if err := s.leaders.askLed(ctx, id, svcGive, giveRequest{Group: id, Slots: its}); err != nil && !s.n.newestHas(ctx, unserved(its)) {
			return err
		}
	}
	s.n.newestHas(ctx, unserved(ranges)) // else this node would take it for a command of others
	s.released.forget(ranges)
	return nil
}

// unserved returns whether a map has nobody serve slots.
func unserved(ranges []slots.Range) func(*slots.Map) bool {
	return func(m *slots.Map) bool {
		return !slices.ContainsFunc(ranges, func(r slots.Range) bool {
			return slices.ContainsFunc(m.Slots[r.First:r.Last+1], func(group uint32) bool { return group != 0 })
		})
	}
}

// awaitSlot waits until a slot is served by whom the map says.
func (s *Slots) awaitSlot(ctx context.Context, slot int) error {
	if err := s.n.awaitApplied(ctx, func(m *slots.Map) bool { return m.Slots[slot] != 0 }); err != nil {
		return err
	}
	m := s.n.Map()
	group := m.Slots[slot]
	if group == 0 { // a later DELSLOTS has removed it
		return nil
	}
	return s.leaders.askLed(ctx, group, svcOwn, ownRequest{group, m.RangesOf(group), m.Epoch})
}

// mayMoveSlots returns why slots can't change their group yet.
func (w mapWriter) mayMoveSlots() error {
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

// MoveSlots begins to move slots with their keys to a node, and returns the ID of the move.
func (s *Slots) MoveSlots(ctx context.Context, to string, ranges []slots.Range, rate int64) (string, error) {
	if err := s.n.mayMoveSlots(); err != nil {
		return "", err
	}
	if m := s.n.Map(); !s.n.clusterMode() && m.HomeOf(to) == nil { // the node gets a group
		if err := s.mayShard(len(m.Groups) + 1); err != nil {
			return "", err
		}
	}
	if err := s.n.confirmMaster(ctx, to); err != nil {
		return "", err
	}
	id := datadir.NewID()
	err := s.n.insistOn(ctx, slots.Change{Move: &slots.Move{ID: id, Node: to, Slots: ranges, Rate: rate, Began: time.Now().UnixMilli()}},
		func(m *slots.Map) bool { return m.MoveOf(id) != nil })
	if err != nil {
		return "", err
	}
	if !poll(ctx, func() bool { return s.n.Map().MoveOf(id) != nil }) {
		return "", ctx.Err()
	}
	return id, nil
}

// AwaitMove waits for the end of a move, and returns why it has ended early, if it has.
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
		select {
		case <-s.n.stop:
			return errors.New("the node is stopping")
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(leaderPoll):
		}
	}
}

// SteerMove changes the rate of a move, pauses it or has it go on.
func (s *Slots) SteerMove(ctx context.Context, id string, rate int64, paused bool) error {
	return s.n.insist(ctx, slots.Change{Move: &slots.Move{ID: id, Rate: rate, Paused: paused}})
}

// CancelMove ends a move. Slots that have been moved stay where they are.
func (s *Slots) CancelMove(ctx context.Context, id string) error {
	return s.n.insistOn(ctx, slots.Change{EndMove: &slots.EndMove{ID: id, State: "cancelled", At: time.Now().UnixMilli()}}, func(m *slots.Map) bool {
		mv := m.MoveOf(id)
		return mv == nil || mv.State == "cancelled"
	})
}
