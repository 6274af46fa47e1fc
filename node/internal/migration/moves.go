package migration

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Moves has slots change their group together with their keys.
type Moves struct {
	n             core.MapWriter
	leaders       *core.Leaders
	steps         *ActiveSteps // of slots to other groups
	settledGroups settledGroups
	underWay      movesUnderWay // how far moves of slots have got
}

// NewMoves returns the Moves of a node.
func NewMoves(n core.MapWriter, leaders *core.Leaders, shifts *ActiveSteps) Moves {
	return Moves{n: n, leaders: leaders, steps: shifts}
}

// Moves of slots (slots.Move). The map has them, and the leader of each group moves what its group has of them, some slots at a
// time, of one move after the other. So a move goes on whoever dies, and nobody has to remember it.

const (
	partSlots   = 2048             // that are moved together at the most
	partKeys    = 50000            // and so many keys, or one slot
	tendFor     = 30 * time.Second // a group's slots, before the map is looked at again
	idleFor     = time.Minute      // a group is ready for slots without keys that don't come
	RetryDelay  = time.Second      // what has failed; twice as long each time
	moveLast    = 30 * time.Second // and no longer than this
	reportMoves = time.Second      // between two lines in the log
)

// errMoveEnded says that a move was ended or paused while keys were copied.
var errMoveEnded = errors.New("the slot migration is not continuing")

// settledGroups remembers which groups need nothing, and what moves.
type settledGroups struct {
	mu      sync.Mutex
	running map[uint32]bool
	settled map[uint32]settledAt
	moving  map[uint32]bool
	idle    map[uint32]time.Time // since when groups have no slots
	ready   map[string]time.Time // since when groups have been ready for slots without keys, by ticket
}

// readyFor returns how long a group has been ready for slots without keys, as far as this node knows.
func (t *settledGroups) readyFor(ticket string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	since, known := t.ready[ticket]
	if !known {
		if t.ready == nil || len(t.ready) == mostReady {
			t.ready = map[string]time.Time{}
		}
		since = time.Now()
		t.ready[ticket] = since
	}
	return time.Since(since)
}

// mostReady is how many tickets are remembered: then it begins anew.
const mostReady = 100

// settledAt is when nothing was left to do for the slots of a group.
type settledAt struct{ term, version uint64 }

// begin reports whether somebody is to look at a group's slots now, and notes that he does.
func (t *settledGroups) begin(group uint32, now settledAt) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.running == nil {
		t.running, t.settled = map[uint32]bool{}, map[uint32]settledAt{}
	}
	if t.running[group] || t.settled[group] == now {
		return false
	}
	t.running[group] = true
	return true
}

// end notes that he has, and whether nothing was left to do then.
func (t *settledGroups) end(group uint32, at settledAt, settled bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.running, group)
	if settled {
		t.settled[group] = at
	}
}

// beginMoving notes that slots of a group are being moved. False: they are already.
func (t *settledGroups) beginMoving(group uint32) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.moving[group] {
		return false
	}
	if t.moving == nil {
		t.moving = map[uint32]bool{}
	}
	t.moving[group] = true
	return true
}

func (t *settledGroups) endMoving(group uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.moving, group)
}

// ReconcileSlots sees to the slots of the groups that this node leads, each group on its own.
func (mvs *Moves) ReconcileSlots(m *slots.Map) {
	if !mvs.n.Sharded() || !mvs.n.Level().Has(rules.MovesSlots) {
		return
	}
	t := &mvs.settledGroups
	for id, g := range mvs.n.Groups() {
		term := g.Serving()
		if term == 0 || m.Groups[id] == nil {
			continue
		}
		now := settledAt{term, m.Version}
		if !t.begin(id, now) {
			continue
		}
		// Owned by Node. Ends when nothing is left to do, after tendFor, or when n.stop closes.
		if !mvs.n.Spawn(func() {
			done := mvs.tend(m, g, id)
			t.end(id, now, done)
			if mvs.n.Map().Version != m.Version {
				mvs.n.Wake()
			}
			if !done {
				mvs.n.Pace.Stir() // the reconcile loop comes again soon
			}
		}) {
			return
		}
	}
}

// tend has a group serve what it should, deletes what it needn't have, and has its slots moved. It reports whether nothing is left to do.
func (mvs *Moves) tend(m *slots.Map, g *store.Group, group uint32) (done bool) {
	ctx, cancel := context.WithTimeout(context.Background(), tendFor)
	defer cancel()
	go func() { // Owned by this call. Stops with ctx.
		select {
		case <-mvs.n.Stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	if err := mvs.settleSlots(ctx, g, group); err != nil {
		mvs.n.Log.Debug("a shard is not serving its slots yet", "group", group, "error", err)
		return false
	}
	if err := mvs.tidySlots(ctx, m, g, group); err != nil {
		mvs.n.Log.Debug("the migrated keys have not been deleted from the source shard yet", "group", group, "error", err)
		return false
	}
	if mvs.toMove(m, group) {
		mvs.moveSlots(g, group)
		return false
	}
	if mvs.dissolve(ctx, m, g) {
		return false
	}
	g.View(func(mm *fsm.Machine) {
		sealed, _ := mm.Transfer.Sealed()
		done = len(mm.Transfer.Takes()) == 0 && sealed == nil && mvs.useless(m, mm, group)
	})
	return done
}

// useless reports whether a group has no keys of slots that others serve.
func (mvs *Moves) useless(m *slots.Map, mm *fsm.Machine, group uint32) bool {
	set := mm.Transfer.Strangers()
	if set == nil {
		return true
	}
	left := false
	set.Ranges(func(first, last uint16) {
		for s := int(first); s <= int(last); s++ {
			left = left || m.Slots[s] != 0 && m.Slots[s] != group
		}
	})
	return !left
}

// toMove reports whether a group has slots that are to be moved now.
func (mvs *Moves) toMove(m *slots.Map, group uint32) bool {
	for _, mv := range m.Moves {
		if mv.Ended != 0 || mv.Paused || mv.To == group {
			continue
		}
		for _, r := range mv.Slots {
			for s := r.First; s <= r.Last; s++ {
				if m.Slots[s] == group {
					return true
				}
			}
		}
	}
	return false
}

// moveSlots begins to move slots of a group, unless it does already.
func (mvs *Moves) moveSlots(g *store.Group, group uint32) {
	t := &mvs.settledGroups
	if !t.beginMoving(group) {
		return
	}
	// Owned by Node. Ends when the group has nothing more to move or another leader, or when n.stop closes.
	if !mvs.n.Spawn(func() {
		mvs.moveAll(g, group)
		t.endMoving(group)
		mvs.n.Wake()
	}) {
		t.endMoving(group)
	}
}

// moveAll moves a part of each move in turn, so that one that can't go on doesn't hold up the others.
func (mvs *Moves) moveAll(g *store.Group, group uint32) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // Owned by this call. Stops with ctx.
		select {
		case <-mvs.n.Stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	term, backoff := g.Serving(), retry.Backoff{Min: RetryDelay, Max: moveLast}
	for term != 0 && g.Serving() == term && ctx.Err() == nil {
		m := mvs.n.Map()
		moved, failed := false, false
		for _, mv := range m.Moves {
			if mv.Ended != 0 || mv.Paused || mv.To == group {
				continue
			}
			part := mvs.nextPart(m, g, group, mv)
			if part == nil {
				continue
			}
			if err := mvs.movePart(ctx, g, group, mv, part); err == nil {
				moved = true
			} else if !errors.Is(err, errMoveEnded) {
				failed = true
			}
		}
		switch {
		case moved:
			backoff.Reset()
		case !failed:
			return
		default:
			mvs.n.Sleep(ctx, backoff.Next())
		}
	}
}

// movePart moves some slots of a move.
func (mvs *Moves) movePart(ctx context.Context, g *store.Group, group uint32, mv *slots.Move, part []slots.Range) error {
	p := mvs.underWay.of(mv.ID)
	s := &migrationStep{of: mvs, g: g, from: group, to: mv.To, set: setOf(part), ranges: part, move: mv.ID, pace: mvs.pace(ctx, g, mv, p)}
	err := s.run(ctx)
	mvs.n.Wake() // the group may be about to get another leader, which waits for a part's end
	p.part(s, err)
	if err != nil {
		if errors.Is(err, errMoveEnded) {
			return err
		}
		mvs.n.Log.Info("the slot migration is stalled", "move", mv.ID, "from", group, "slots", part, "reason", err)
		if hopeless(err) {
			mvs.n.TryPropose(ctx, slots.Change{EndMove: &slots.EndMove{ID: mv.ID, State: "failed", Error: err.Error(), At: time.Now().UnixMilli()}})
		}
		return err
	}
	if line := p.line(mvs.n.Map().MoveOf(mv.ID)); line != nil {
		mvs.n.Log.Info("slots moved", append([]any{"move", mv.ID, "from", group, "to", mv.To}, line...)...)
	}
	return mvs.tidySlots(ctx, mvs.n.Map(), g, group)
}

// hopeless reports whether a move can't succeed however often it is tried.
func hopeless(err error) bool {
	return errors.Is(err, store.ErrTooLarge) || strings.Contains(err.Error(), store.ErrTooLarge.Error()) || strings.Contains(err.Error(), "OOM ")
}

// nextPart returns the next slots of a move that a group has, nil if there are none.
func (mvs *Moves) nextPart(m *slots.Map, g *store.Group, group uint32, mv *slots.Move) (part []slots.Range) {
	count, keys := 0, 0
	g.View(func(mm *fsm.Machine) {
		for _, r := range mv.Slots {
			for s := r.First; s <= r.Last; s++ {
				if m.Slots[s] != group {
					continue
				}
				more := mm.Keyspace().HeldInSlot(uint16(s))
				if count == partSlots || count > 0 && keys+more > partKeys {
					return
				}
				count, keys = count+1, keys+more
				if last := len(part) - 1; last >= 0 && part[last].Last == s-1 {
					part[last].Last = s
				} else {
					part = append(part, slots.Range{First: s, Last: s})
				}
			}
		}
	})
	return part
}

// pace returns what holds a move to its rate and ends it when it is paused or ended, or when the group has another leader.
func (mvs *Moves) pace(ctx context.Context, g *store.Group, mv *slots.Move, p *moveProgress) func(int) bool {
	began, sent, term := time.Now(), int64(0), g.Serving()
	return func(bytes int) bool {
		sent += int64(bytes)
		p.sent(bytes)
		for {
			now := mvs.n.Map().MoveOf(mv.ID)
			if now == nil || now.Ended != 0 || now.Paused || ctx.Err() != nil || g.Serving() != term {
				return false
			}
			if now.Rate == 0 || bytes == 0 || time.Duration(float64(sent)/float64(now.Rate)*float64(time.Second)) <= time.Since(began) {
				return true
			}
			time.Sleep(10 * time.Millisecond)
		}
	}
}
