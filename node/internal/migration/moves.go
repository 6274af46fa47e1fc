package migration

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Moves migrates slots and their keys between shards.
type Moves struct {
	n             core.MapWriter
	leaders       *core.Leaders
	steps         *ActiveSteps // Migration steps in progress.
	settledGroups settledGroups
	underWay      movesUnderWay // Progress of each migration.
	idle          stopwatches   // How long each shard has had no slots.
	unneeded      stopwatches   // How long it has also waited for no replica.
	imports       atomic.Uint64 // Counts the imports that this node's shards have begun.
}

// NewMoves returns the Moves of a node.
func NewMoves(n core.MapWriter, leaders *core.Leaders, steps *ActiveSteps) Moves {
	return Moves{n: n, leaders: leaders, steps: steps}
}

// Migrations (slots.Move) are stored in the slot map. The leader of each source shard moves its
// slots in steps, alternating between migrations. A migration therefore survives the failure of any
// node and needs no coordinator. A ticket identifies one attempt to import slots into the target
// shard. Empty slots can also change their shard in a single step, without a migration in the map.
//
// Each shard also records in its own log which slots it owns. Its leader reconciles that record
// with the map (ownership.go), and the shard is settled when no such work is left.

const (
	tendFor     = 30 * time.Second // Timeout for reconciling a shard against one map.
	idleFor     = time.Minute      // How long a target waits for empty slots that never arrive.
	RetryDelay  = time.Second      // Initial backoff after a failure.
	moveLast    = 30 * time.Second // Maximum backoff.
	reportMoves = time.Second      // Minimum interval between progress log lines.
)

// errMoveEnded means that a migration was ended or paused while keys were being copied.
var errMoveEnded = errors.New("the slot migration is not continuing")

// settledGroups tracks which shards are reconciled and which are migrating.
type settledGroups struct {
	mu      sync.Mutex
	running map[uint32]bool
	settled map[uint32]settledAt
	moving  map[uint32]bool
	ready   map[string]time.Time // Since when each ticket for empty slots has been open.
}

// readyFor returns how long this node has seen a ticket for empty slots open. No migration in the
// map tells whether such a ticket is still needed, so it counts as abandoned after idleFor.
func (t *settledGroups) readyFor(ticket string) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	since, known := t.ready[ticket]
	if !known {
		if t.ready == nil || len(t.ready) == maxOpenTickets {
			t.ready = map[string]time.Time{}
		}
		since = time.Now()
		t.ready[ticket] = since
	}
	return time.Since(since)
}

// maxOpenTickets is the number of tickets at which the table is cleared.
const maxOpenTickets = 100

// settledAt is the term, map version and value of Moves.imports at which a shard's slots needed no
// more work. An import can begin after the last change of the map, if its migration was canceled.
type settledAt struct{ term, version, imports uint64 }

// begin reports whether a shard needs reconciling, and if so marks it as in progress.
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

// end records that reconciling has finished, and whether the shard is now settled.
func (t *settledGroups) end(group uint32, at settledAt, settled bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.running, group)
	if settled {
		t.settled[group] = at
	}
}

// beginMoving marks a shard as migrating. It returns false if it already is.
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

// ReconcileSlots brings the slots of each shard that this node leads in line with the map,
// concurrently and in the background.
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
		now := settledAt{term, m.Version, mvs.imports.Load()}
		if !t.begin(id, now) {
			continue
		}
		// The goroutine exits when it is done, after tendFor, or when the node stops.
		if !mvs.n.Spawn(func() {
			done := mvs.tend(m, g, id)
			t.end(id, now, done)
			if mvs.n.Map().Version != m.Version {
				mvs.n.Wake()
			}
			if !done {
				mvs.n.Pace.Stir() // Make the reconcile loop retry soon.
			}
		}) {
			return
		}
	}
}

// tend updates a shard's slot ownership, deletes leftover keys, starts its migrations, and removes
// the shard if it is no longer needed (dissolve). It reports whether no work remains, which also
// requires that no import is open and no slots are sealed for handover to another shard.
func (mvs *Moves) tend(m *slots.Map, g *store.Group, group uint32) (done bool) {
	ctx, cancel := context.WithTimeout(context.Background(), tendFor)
	defer cancel()
	go func() { // Exits when ctx ends.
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

// useless reports whether a shard is free of keys in slots that other shards own.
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

// toMove reports whether a shard owns slots of an active migration.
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

// moveSlots starts a shard's migration worker unless it is running.
func (mvs *Moves) moveSlots(g *store.Group, group uint32) {
	t := &mvs.settledGroups
	if !t.beginMoving(group) {
		return
	}
	// The worker exits when nothing is left to move, leadership is lost, or the node stops.
	if !mvs.n.Spawn(func() {
		mvs.moveAll(g, group)
		t.endMoving(group)
		mvs.n.Wake()
	}) {
		t.endMoving(group)
	}
}

// moveAll runs one step of each migration in turn, so that a stalled one does not block the others.
func (mvs *Moves) moveAll(g *store.Group, group uint32) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() { // Exits when ctx ends.
		select {
		case <-mvs.n.Stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	mvs.underWay.rateOf(group).restart()
	term, backoff := g.Serving(), retry.Backoff{Min: RetryDelay, Max: moveLast}
	for term != 0 && g.Serving() == term && ctx.Err() == nil {
		m := mvs.n.Map()
		moved, failed, bytes := false, false, mvs.stepBytes(m, g)
		for _, mv := range m.Moves {
			if mv.Ended != 0 || mv.Paused || mv.To == group {
				continue
			}
			part := nextPart(m, g, mv, bytes)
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

// movePart runs one step of a migration.
func (mvs *Moves) movePart(ctx context.Context, g *store.Group, group uint32, mv *slots.Move, part []slots.Range) error {
	p, m := mvs.underWay.of(mv.ID), mvs.n.Map()
	s := &migrationStep{of: mvs, g: g, from: group, to: mv.To, set: setOf(part), ranges: part, move: mv.ID, pace: mvs.pace(ctx, g, mv, p)}
	err := s.run(ctx)
	mvs.n.Wake() // A leadership transfer may be waiting for the step to end.
	p.part(s, err)
	if err != nil {
		if errors.Is(err, errMoveEnded) {
			return err
		}
		mvs.n.Log.Info("the slot migration is stalled", "move", mv.ID, "from", group, "slots", part, "reason", err)
		if isPermanent(err) {
			mvs.n.TryPropose(ctx, slots.Change{EndMove: &slots.EndMove{ID: mv.ID, State: "failed", Error: err.Error(), At: time.Now().UnixMilli()}})
		}
		return err
	}
	if line := p.line(mvs.n.Map().MoveOf(mv.ID)); line != nil {
		mvs.n.Log.Info("slots moved", append([]any{"move", mv.ID, "from", group, "to", mv.To}, line...)...)
	}
	// Delete the keys that have left this shard. With the map from before this step, that covers
	// only earlier steps, and tend deletes this step's keys while the next step runs. If memory is
	// short or maxmemory is set, use the new map, so that they are all gone before more are copied.
	if !headroom.Ample() || g.Eviction.Bounded() {
		m = mvs.n.Map()
	}
	return mvs.tidySlots(ctx, m, g, group)
}

// isPermanent reports whether a migration error is permanent.
func isPermanent(err error) bool {
	return errors.Is(err, store.ErrTooLarge) || strings.Contains(err.Error(), "OOM ")
}

// pace returns a function that enforces a migration's rate limit. The function returns false if the
// migration is paused or ended, or leadership is lost.
func (mvs *Moves) pace(ctx context.Context, g *store.Group, mv *slots.Move, p *moveProgress) func(int) bool {
	began, sent, term := time.Now(), int64(0), g.Serving()
	return func(bytes int) bool {
		sent += int64(bytes)
		p.sent(g.ID(), bytes)
		mvs.underWay.rateOf(g.ID()).sent(bytes)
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
