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

// CLUSTER SETSLOT NODE normally replies once the node owns the slot. During resharding, however,
// redis-cli sends it for thousands of slots in sequence, to every primary. With a round through the
// logs of three groups for each slot, moving a quarter of the slots would take a minute.
//
// A command that continues a sequence (a "row" in the code), with the same or a later slot for the
// same node, is therefore acknowledged when it is queued. Queued slots move in batches at most a
// second later, and remain available at their old owner until then. Queries of the cluster state
// wait until the queue is empty. If a batch fails, the sequence's next command returns the error.

// assigning is the queue of pending slot assignments.
type assigning struct {
	mu     sync.Mutex
	wanted map[int]string // Target node of each queued slot.
	now    map[int]string // Target node of each slot in the running batch.
	began  time.Time      // Start of the running batch.
	asked  time.Time      // When the last slot was queued.
	added  time.Time      // Time of the last ADDSLOTS.
	last   struct {       // The last acknowledged SETSLOT NODE.
		slot int
		to   string
		at   time.Time
	}
	awaited int           // Number of commands waiting for their slot to move.
	failed  error         // The error of a batch, until a command returns it.
	through chan struct{} // Closed when the batch ends; nil if nothing is pending.
}

const (
	assignFor = time.Hour        // Timeout of an assignment, which may move many keys.
	stuckFor  = 15 * time.Second // An assignment fails after this long without progress.
	// How long a node leaves the move to the slots' owner, which gets the same command from
	// redis-cli.
	ownerFirst = 300 * time.Millisecond
	mayLag     = time.Second            // Maximum lag behind the acknowledgments.
	gather     = 500 * time.Millisecond // Maximum time to collect a batch.
	rowEnds    = 30 * time.Millisecond  // A gap this long completes a batch.
	// Longest gap between a reply and the next command of a sequence, on a busy machine.
	rowPause  = 10 * time.Second
	lookAgain = 50 * time.Millisecond
)

// SetSlot assigns a slot and its keys to a node. It returns when the slot has moved or, within a
// sequence of commands, when it is queued. If ctx ends first, the slot may still move.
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
	// Read the queue before the map, so that a batch that ends in between appears in one of them.
	next := s.assigning.nextOf(slot)
	m := s.n.Map()
	if err := takesSlots(m, id); err != nil {
		return err
	}
	if home := m.HomeOf(id); home != nil && m.Slots[slot] == home.ID && (next == "" || next == id) {
		return nil
	}
	// The worker exits when the queue is empty or the node stops.
	return s.assigning.want(ctx, slot, id, func() bool { return s.n.Spawn(s.assignAll) })
}

// want queues an assignment and calls start if no worker is running. It returns as described for
// SetSlot.
func (a *assigning) want(ctx context.Context, slot int, id string, start func() bool) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.wanted == nil {
		a.wanted = map[int]string{}
	}
	delete(a.wanted, slot) // The latest command wins.
	if a.now[slot] != id {
		a.wanted[slot], a.asked = id, time.Now()
	}
	// A slot is repeated if redis-cli has sent MIGRATE for its keys first.
	follows := a.last.to == id && a.last.slot <= slot && time.Since(a.last.at) < rowPause
	if !follows {
		a.failed = nil // The error belongs to an earlier sequence.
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
	// A command that starts a sequence waits until its slot has moved. One that continues a
	// sequence waits only for the running batch, and only if that has taken longer than mayLag.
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

// takesSlots returns an error if the node cannot receive slots.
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

// Assigned reports whether a slot has a pending assignment to another node.
func (s *Slots) Assigned(slot int) bool {
	to := s.assigning.nextOf(slot)
	return to != "" && to != s.n.ID()
}

// nextOf returns the target node of a slot's pending assignment, or "".
func (a *assigning) nextOf(slot int) string {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.wanted[slot] + a.now[slot]
}

// lastAdded returns the time of the last ADDSLOTS reply. AddSlots uses it to recognize a rapid
// sequence of single slots, which it passes to SetSlot so that they are batched too.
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

// AwaitLead waits briefly until this node leads the slot's shard, if it is the preferred leader.
// redis-cli aborts if a primary has no slots because of an election. After a restart, the shard
// returns only minutes later, so the rest of a sequence does not wait once a command has timed out.
func (s *Slots) AwaitLead(slot int) {
	leads := func() bool {
		m := s.n.Map()
		g := m.Serving(slot)
		if g == nil || g.Leader == s.n.ID() {
			return true
		}
		to := m.LeaderWanted(g)
		return to == nil || to.ID != s.n.ID()
	}
	if missed := s.leadMissed.Load(); missed == nil || time.Since(*missed) > rowPause {
		ctx, cancel := context.WithTimeout(context.Background(), core.RedirectWait)
		defer cancel()
		s.n.WaitUntil(ctx, leads)
	}
	if !leads() {
		s.leadMissed.Store(new(time.Now()))
	}
}

// assignAll processes batches until the queue is empty.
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

// next returns the next batch and whether a command is waiting for it. After a nil batch, the
// worker must exit.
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

// given wakes the commands that wait for the finished batch.
func (a *assigning) given() {
	a.mu.Lock()
	defer a.mu.Unlock()
	close(a.through)
	a.through = make(chan struct{})
}

// gatherSlots waits for more slots of a sequence. A batch costs several log rounds regardless of
// its size.
func (s *Slots) gatherSlots(ctx context.Context) {
	end := core.Elapsed(gather)
	s.n.WaitUntil(ctx, func() bool { return s.assigning.rowIsOver() || end() })
}

func (a *assigning) rowIsOver() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.wanted) == 0 || a.awaited > 0 || time.Since(a.asked) > rowEnds
}

// assign moves slots to a node. It skips slots that have already moved, and retries across
// elections. If awaited is set, the owner gets no head start, because redis-cli contacts it only
// after this node has replied.
func (s *Slots) assign(ctx context.Context, id string, wanted *fsm.SlotSet, awaited bool) error {
	ctx, cancel := context.WithTimeout(ctx, assignFor)
	defer cancel()
	setup, cancelSetup := context.WithTimeout(ctx, stuckFor)
	defer cancelSetup()
	if done, err := s.join.BlockJoins(setup); err == nil {
		defer done() // A single node must not join a cluster before its slots are settled.
	}
	began := time.Now()
	// Time of the last progress, and the slots left then.
	moved, least := began, len(s.n.Map().Slots)+1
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

// makeHome creates a shard with the node as its preferred primary. Slots are assigned to shards, so
// a node needs such a shard (its home) to receive any.
func (s *Slots) makeHome(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, stuckFor)
	defer cancel()
	if err := s.n.ProposeRetry(ctx, slots.Change{Assign: id}); err != nil {
		return err
	}
	return s.n.AwaitApplied(ctx, func(m *slots.Map) bool { return m.HomeOf(id) != nil })
}

// leads reports whether this node leads a shard.
func (s *Slots) leads(group uint32) bool {
	g := s.n.Groups()[group]
	return g != nil && g.Serving() != 0
}

// awaitMap waits briefly for a slot map newer than m.
func (s *Slots) awaitMap(ctx context.Context, m *slots.Map) {
	end := core.Elapsed(lookAgain)
	s.n.WaitUntil(ctx, func() bool { return s.n.Map() != m || end() })
}

// errMoveOver means that a migration was cancelled or has failed permanently.
var errMoveOver = errors.New("the slot migration has ended")

// give moves slots from one shard to another, and waits for those with keys. from is 0 for
// unassigned slots. Only moving keys may take long. The requests have a short timeout, because the
// shard that they wait for may be gone, for example after CLUSTER RESET.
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
	// The shard's leader hands over the empty slots at once, and returns those whose keys must
	// migrate.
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

// awaitEnd is like AwaitMove, but wraps its error in errMoveOver.
func (s *Slots) awaitEnd(ctx context.Context, move string) error {
	if err := s.AwaitMove(ctx, move); err != nil {
		return fmt.Errorf("%w: %w", errMoveOver, err)
	}
	return nil
}
