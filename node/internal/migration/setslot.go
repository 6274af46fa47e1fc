package migration

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// CLUSTER SETSLOT NODE is answered when the node has the slot. But redis-cli sends it for each slot of a resharding to each master, one
// after the other, thousands in a row. With a round through the logs of three groups for each, moving a quarter of the slots would take
// a minute. So those that go on behind the last slot, to the same node, are answered when they are noted, and carried out together with
// others of the same moment, at most a second later. Until then the slot stays where it is, and works. Whoever asks this node for the state of the cluster is
// answered when nothing is waiting, and if slots can't be moved the next command of the row says why.

// assigning is what is waiting.
type assigning struct {
	mu     sync.Mutex
	wanted map[int]string // nodes by slot
	now    map[int]string // the same, of those that are being given
	began  time.Time      // when that has begun
	asked  time.Time      // when the last came
	added  time.Time      // when ADDSLOTS came last
	last   struct {       // SETSLOT NODE that was answered last
		slot int
		to   string
		at   time.Time
	}
	awaited int           // commands that wait until their slot has moved
	failed  error         // why slots stay where they were, until somebody gets it as an error
	through chan struct{} // closed when that has ended; nil: nothing is waiting
}

const (
	assignFor  = time.Hour              // slots are tried to be given to a node: they may have many keys
	stuckFor   = 15 * time.Second       // without a slot that moves: then they stay
	ownerFirst = 300 * time.Millisecond // a node leaves slots to the one that has them, which redis-cli asks as well
	mayLag     = time.Second            // behind what was answered
	gather     = 500 * time.Millisecond // slots that come in a row, at the most
	rowEnds    = 30 * time.Millisecond  // after the last of them
	rowPause   = 10 * time.Second       // from an answer to the next command of the same row: the machine may be busy
	lookAgain  = 50 * time.Millisecond
)

// SetSlot gives a slot to a node, with its keys. It returns when that is done, or for one of many in a row when it is noted.
// If ctx ends first, the slot may still move.
func (s *Slots) SetSlot(ctx context.Context, slot int, id string) error {
	election, cancel := context.WithTimeout(ctx, core.ElectionWait)
	defer cancel()
	if s.n.WaitUntil(election, func() bool { return s.n.Map().Cluster != "" }); s.n.Stopping() {
		return core.ErrStopping
	}
	if err := s.n.CheckSlotMoves(); err != nil {
		return err
	}
	if err := s.n.ConfirmMaster(election, id); err != nil {
		return err
	}
	m := s.n.Map()
	if err := takesSlots(m, id); err != nil {
		return err
	}
	if home := m.HomeOf(id); home != nil && m.Slots[slot] == home.ID {
		return nil
	}
	// What carries it out is owned by Node. It ends when nothing is waiting, or with n.stop; Close waits.
	return s.assigning.want(ctx, slot, id, func() bool { return s.n.Spawn(s.assignAll) })
}

// want notes that a node is to have a slot, and has start carry it out if nobody does. It returns as SetSlot does.
func (a *assigning) want(ctx context.Context, slot int, id string, start func() bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.wanted == nil {
		a.wanted = map[int]string{}
	}
	if a.now[slot] != id {
		a.wanted[slot], a.asked = id, time.Now()
	}
	// The same slot comes twice where redis-cli has sent MIGRATE for its keys before.
	follows := a.last.to == id && a.last.slot <= slot && time.Since(a.last.at) < rowPause
	if !follows {
		a.failed = nil // of an earlier row
		a.awaited++
		defer func() { a.awaited-- }()
	}
	if a.through == nil {
		a.through, a.began = make(chan struct{}), time.Now()
		if !start() {
			a.through = nil
			return core.ErrStopping
		}
	}
	for late := time.Since(a.began) > mayLag; a.through != nil && (late || !follows && a.wanted[slot]+a.now[slot] != ""); late = false {
		through := a.through
		a.mu.Unlock()
		select {
		case <-through:
		case <-ctx.Done():
		}
		a.mu.Lock()
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	a.last.slot, a.last.to, a.last.at = slot, id, time.Now()
	err := a.failed
	a.failed = nil
	return err
}

// takesSlots returns why a node can't be given slots.
func takesSlots(m *slots.Map, id string) error {
	switch to := m.Nodes[id]; {
	case to == nil:
		return core.ErrUnknownNode
	case to.Failed:
		return errors.New("the node is down")
	case to.Leaving:
		return errors.New("the node is leaving the cluster")
	case to.Of != "":
		return errors.New("the node is a replica")
	}
	return nil
}

// Assigned reports whether a slot is on its way from this node.
func (s *Slots) Assigned(slot int) bool {
	to := s.assigning.nextOf(slot)
	return to != "" && to != s.n.ID()
}

// nextOf returns the node to which a slot is about to be given, "" if it stays.
func (a *assigning) nextOf(slot int) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.wanted[slot] + a.now[slot]
}

// lastAdded returns when ADDSLOTS was answered last.
func (a *assigning) lastAdded() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.added
}

func (a *assigning) noteAdded() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.added = time.Now()
}

// AwaitLead waits for a moment until this node leads the group of a slot, if it is to lead it: redis-cli gives up when a
// master has no slots because of an election.
func (s *Slots) AwaitLead(slot int) {
	ctx, cancel := context.WithTimeout(context.Background(), core.RedirectWait)
	defer cancel()
	s.n.WaitUntil(ctx, func() bool {
		m := s.n.Map()
		g := m.Serving(slot)
		if g == nil || g.Leader == s.n.ID() {
			return true
		}
		to := m.LeaderWanted(g)
		return to == nil || to.ID != s.n.ID()
	})
}

// assignAll gives slots to nodes until none is waiting.
func (s *Slots) assignAll() {
	a := &s.assigning
	ctx, cancel := s.n.StopContext()
	defer cancel()
	for {
		s.gatherSlots(ctx)
		now, awaited := a.next(s.n.Stopping())
		if now == nil {
			return
		}
		sets := map[string]*fsm.SlotSet{}
		for slot, id := range now {
			if sets[id] == nil {
				sets[id] = &fsm.SlotSet{}
			}
			sets[id].Add(uint16(slot), uint16(slot))
		}
		for id, set := range sets {
			if err := s.assign(ctx, id, set, awaited); err != nil {
				s.n.Log.Warn("the slots were not moved", "to", id, "reason", err)
				a.fail(fmt.Errorf("the slots were not moved: %w", err))
			}
		}
		a.given()
	}
}

// next returns the slots that are to be given now, and whether a command waits for them; nil: nobody gives any more.
func (a *assigning) next(stop bool) (now map[int]string, awaited bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.now, a.wanted = a.wanted, nil
	if len(a.now) == 0 || stop {
		close(a.through)
		a.now, a.through = nil, nil
		return nil, false
	}
	a.began = time.Now()
	return a.now, a.awaited > 0
}

func (a *assigning) fail(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.failed = err
}

// given wakes those that wait for the last slots.
func (a *assigning) given() {
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.through)
	a.through = make(chan struct{})
}

// gatherSlots waits for the rest of a row of slots: each time that slots move costs several rounds through logs, however many
// they are.
func (s *Slots) gatherSlots(ctx context.Context) {
	end := core.Elapsed(gather)
	s.n.WaitUntil(ctx, func() bool { return s.assigning.rowIsOver() || end() })
}

func (a *assigning) rowIsOver() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.wanted) == 0 || a.awaited > 0 || time.Since(a.asked) > rowEnds
}

// assign gives slots to a node. Where others have been quicker there is nothing to do, and elections are waited for. With awaited the
// slots aren't left to their owner first: redis-cli asks that one when this node has answered.
func (s *Slots) assign(ctx context.Context, id string, wanted *fsm.SlotSet, awaited bool) error {
	ctx, cancel := context.WithTimeout(ctx, assignFor)
	defer cancel()
	setup, cancelSetup := context.WithTimeout(ctx, stuckFor)
	defer cancelSetup()
	if done, err := s.join.BlockJoins(setup); err == nil {
		defer done() // a node alone joins others when they know its slots
	}
	began := time.Now()
	moved, least := began, len(s.n.Map().Slots)+1 // when the last slot has, and how many were left
	for {
		m := s.n.Map()
		if err := takesSlots(m, id); err != nil {
			return err
		}
		home := m.HomeOf(id)
		if home == nil {
			if err := s.makeHome(ctx, id); err != nil {
				return err
			}
			continue
		}
		left := 0
		var problem error
		for _, from := range append([]uint32{0}, m.GroupIDs()...) {
			its := slots.RangesWhere(func(slot int) bool { return m.Slots[slot] == from && wanted.Has(uint16(slot)) })
			if its == nil || from == home.ID {
				continue
			}
			left += slots.Count(its)
			if from != 0 && !awaited && !s.leads(from) && time.Since(began) < ownerFirst {
				continue
			}
			if err := s.give(ctx, from, home.ID, id, its); errors.Is(err, errMoveOver) {
				return err
			} else if err != nil {
				problem = err
			}
		}
		if left < least {
			moved, least = time.Now(), left
		}
		switch {
		case left == 0:
			return nil
		case ctx.Err() != nil:
			return errors.Join(ctx.Err(), problem)
		case time.Since(moved) > stuckFor:
			return errors.Join(errors.New("the move is making no progress"), problem)
		}
		s.awaitMap(ctx, m)
	}
}

// makeHome gives a node a group of its own.
func (s *Slots) makeHome(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, stuckFor)
	defer cancel()
	if err := s.n.ProposeRetry(ctx, slots.Change{Assign: id}); err != nil {
		return err
	}
	return s.n.AwaitApplied(ctx, func(m *slots.Map) bool { return m.HomeOf(id) != nil })
}

// leads reports whether this node leads a group.
func (s *Slots) leads(group uint32) bool {
	g := s.n.Groups()[group]
	return g != nil && g.Serving() != 0
}

// awaitMap waits a moment for the next map.
func (s *Slots) awaitMap(ctx context.Context, m *slots.Map) {
	end := core.Elapsed(lookAgain)
	s.n.WaitUntil(ctx, func() bool { return s.n.Map() != m || end() })
}

// errMoveOver says that somebody has ended a move of slots, or that it can't succeed.
var errMoveOver = errors.New("the slot migration has ended")

// give gives slots of one group, or of none, to another, and waits for those with keys.
// Only moving keys may take long. The requests have a short timeout, because the group that they
// wait for may be gone, for example after CLUSTER RESET.
func (s *Slots) give(ctx context.Context, from, to uint32, id string, its []slots.Range) error {
	request, cancel := context.WithTimeout(ctx, stuckFor)
	defer cancel()
	if from == 0 {
		if err := s.n.AssignFree(request, id, its); err != nil {
			return err
		}
		return s.awaitSlot(request, its[0].First)
	}
	m := s.n.Map()
	for _, r := range its {
		for slot := r.First; slot <= r.Last; slot++ {
			if mv := m.Moving(slot); mv != nil && mv.To == to && !mv.Paused {
				return s.awaitEnd(ctx, mv.ID)
			}
		}
	}
	var keyed []slots.Range
	if err := s.leaders.CallLeader(request, from, core.SvcGive, GiveRequest{Group: from, To: to, Slots: its}, &keyed); err != nil || keyed == nil {
		return err
	}
	move, err := s.MoveSlots(request, id, keyed, 0)
	if err != nil {
		return err
	}
	return s.awaitEnd(ctx, move)
}

// awaitEnd is AwaitMove with errMoveOver for a move that has ended early.
func (s *Slots) awaitEnd(ctx context.Context, move string) error {
	if err := s.AwaitMove(ctx, move); err != nil {
		return fmt.Errorf("%w: %w", errMoveOver, err)
	}
	return nil
}
