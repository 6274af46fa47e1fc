package regions

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// The parts of a transaction may come from several groups, and be for several. Each waits in the room of its group. The leader of the lowest group where some
// do asks the others for theirs, and has all that are complete taken as one bundle (fsm/region_bundles.go). Pieces count once, so it does no harm if two do that.
//
// One node that fetches for the whole region would need no asking, and all writes of other regions would pass it. To take pieces as they come, and have readers
// wait for the rest, would keep keys from them while the link is cut.
//
// A part never comes if its slot has come whole meanwhile. That is certain when all groups have had a round since the others came, and these go on alone then.

const (
	// causeWithin is how long a piece waits for what its writer had seen of a third region. Then its slot comes whole, with that.
	causeWithin = time.Second
	// lateFrom is from when on a group looks by itself whether the other parts can come.
	lateFrom = 100 * time.Millisecond
	// tangledFrom is how long complete transactions wait behind ever new ones: under load on few slots there may be no moment when none is half there.
	tangledFrom = 5 * time.Second
	// longestHold is how long a piece waits for a group of this region that doesn't get its part.
	longestHold = 30 * time.Second
)

// releaser has the pieces in a group's room taken.
type releaser struct {
	*fetcher
	marks map[stamp.Life]roundMark
}

// roundMark is the rounds that the groups, named by their first slots, had had of a life at a time.
type roundMark struct {
	at     time.Time
	rounds map[uint16]uint64
}

func (f *fetcher) release(ctx context.Context) {
	r := releaser{f, map[stamp.Life]roundMark{}}
	for b := backoff(time.Millisecond/2, lookSoon); ctx.Err() == nil; {
		switch held := r.sweep(); {
		case len(held) == 0:
			select {
			case <-ctx.Done():
			case <-f.room.wake:
			}
			b.Reset()
		case r.takeOwn(held), r.takeAll(ctx, held):
			b.Reset()
		default:
			b.Sleep(ctx)
		}
	}
}

func piecesOf(held []*heldPiece) (all []*pieces.Piece) {
	for _, h := range held {
		all = append(all, &h.Piece)
	}
	return all
}

// sweep removes the pieces that the group has got, or waits for in vain, and returns the others.
func (r releaser) sweep() []*heldPiece {
	type of struct {
		slot uint16
		life stamp.Life
	}
	held, last := r.room.all(), map[of]stamp.Stamp{}
	has := r.vectors(piecesOf(held))
	for _, h := range held {
		last[of{h.Slot, h.Stamp.Life()}] = h.Stamp
	}
	taken := func(h *heldPiece) bool { return has[h.Slot].Has(h.Stamp) }
	lost := map[*heldPiece]bool{}
	for _, h := range held {
		lacks := func(cause stamp.Seen) bool {
			return !has[h.Slot].Has(cause.Stamp) && last[of{h.Slot, cause.Stamp.Life()}] < cause.Stamp
		}
		switch age := time.Since(h.came); {
		case taken(h):
		case age > causeWithin && slices.ContainsFunc(h.Seen, lacks), age > longestHold:
			lost[h] = true
		}
	}
	if len(lost) == 0 && !slices.ContainsFunc(held, taken) {
		return held
	}
	r.room.remove(taken, func(h *heldPiece) bool { return lost[h] })
	return r.room.all()
}

// takeOwn has the group take the pieces that need no other group, and reports whether there were any.
func (r releaser) takeOwn(held []*heldPiece) bool {
	all := piecesOf(held)
	now := pieces.Cut(all, r.vectors(all).of)
	if len(now) == 0 {
		return false
	}
	untaken, err := r.take(now)
	var whole pieces.Slots
	for _, slot := range untaken {
		whole.Add(slot)
	}
	r.room.remove(func(*heldPiece) bool { return false }, func(h *heldPiece) bool { return whole.Has(h.Slot) })
	return err == nil
}

// gathered is what waits in all groups.
type gathered struct {
	pieces []*pieces.Piece
	has    vectors
	rounds map[uint16]map[stamp.Life]uint64 // by the first slot of the group
	lowest bool                             // no lower group than this one has pieces with bonds
}

var errNotLowest = errors.New("a shard with a lower number receives the deltas")

// gather asks all groups. Unless all is wanted it gives up when this one isn't the lowest.
func (r releaser) gather(ctx context.Context, wantsAll bool) (*gathered, error) {
	own, _ := r.slots.First()
	g := &gathered{has: vectors{}, rounds: map[uint16]map[stamp.Life]uint64{}, lowest: true}
	return g, here(r.opt.Server).all(ctx, pieces.AllSlots(), func(left *pieces.Slots) *pieces.Question {
		q := asking(pieces.Held, r.state.standing.View)(left)
		if !wantsAll {
			q.After = uint64(own)
		}
		return q
	}, func(a *pieces.Answer, _ pieces.Slots) error {
		first, _ := a.Serves.First()
		if g.lowest = g.lowest && (first >= own || a.Count == 0); !g.lowest && !wantsAll {
			return errNotLowest
		}
		for i := range a.Pieces {
			g.pieces = append(g.pieces, &a.Pieces[i])
		}
		for _, c := range a.Copies {
			g.has[c.Slot] = c.Vector
		}
		g.rounds[first] = a.Rounds
		return nil
	})
}

// takeAll has the region take the transactions that are complete, if that is up to this group, and reports whether there were any.
func (r releaser) takeAll(ctx context.Context, held []*heldPiece) bool {
	bound := slices.DeleteFunc(slices.Clone(held), func(h *heldPiece) bool { return len(h.Bonds) == 0 })
	late := slices.ContainsFunc(bound, func(h *heldPiece) bool { return time.Since(h.first) > lateFrom })
	if len(bound) == 0 || !late && r.slots.Len() == hashslot.Count {
		return false
	}
	asked := time.Now()
	g, err := r.gather(ctx, late)
	if err != nil {
		return false
	}
	if late {
		r.letGo(bound, g, asked)
	}
	return g.lowest && r.bundle(ctx, g)
}

// letGo takes the bonds away from pieces that wait in vain.
func (r releaser) letGo(bound []*heldPiece, g *gathered, asked time.Time) {
	heard := map[stamp.Life]time.Time{}
	for _, h := range bound {
		if _, looked := heard[h.life]; !looked {
			heard[h.life] = r.heardUpTo(h.life, g, asked)
		}
	}
	if bound = slices.DeleteFunc(bound, func(h *heldPiece) bool { return h.first.After(heard[h.life]) }); len(bound) == 0 {
		return
	}
	parts := map[pieces.Bond]uint64{}
	for _, p := range g.pieces {
		for _, b := range p.Bonds {
			parts[b]++
		}
	}
	ready, unfit := map[pieces.Bond]bool{}, map[pieces.Bond]bool{}
	for _, p := range pieces.Cut(g.pieces, g.has.of) {
		for _, b := range p.Bonds {
			_, flushes := r.bundleOf([]*pieces.Piece{p}) // No bundle will ever take such a piece.
			ready[b], unfit[b] = true, unfit[b] || flushes != nil
		}
	}
	r.room.unbind(bound, func(h *heldPiece, b pieces.Bond) bool {
		return parts[b] < b.Parts || unfit[b] || !ready[b] && time.Since(h.came) > tangledFrom
	})
}

// heardUpTo returns a time since which all groups have had a whole round of a life, or zero.
func (r releaser) heardUpTo(life stamp.Life, g *gathered, asked time.Time) time.Time {
	mark, next, over := r.marks[life], roundMark{asked, map[uint16]uint64{}}, true
	for first, its := range g.rounds {
		before, known := mark.rounds[first]
		switch next.rounds[first] = its[life]; {
		case its[life] == 0:
			return time.Time{}
		case !known:
			mark.at = time.Time{}
		case its[life]-before < 2: // the first may have begun before
			over = false
		}
	}
	if !over && !mark.at.IsZero() {
		return time.Time{}
	}
	r.marks[life] = next
	return mark.at
}

func (f *fetcher) bundlesFlushes() bool { return f.opt.Server.Level().Has(rules.AllKeysLock) }

// bundleOf is like fsm.Bundle. A delta with a flush does not name its keys, so if it is part of a
// transaction, the bundle locks all keys.
func (r releaser) bundleOf(deltas []*pieces.Piece) (op fsm.Op, unfit []*pieces.Piece) {
	op, unfit = fsm.Bundle(r.state.epoch(), deltas)
	tagged := func(p *pieces.Piece) bool { return len(p.Bonds) > 0 }
	if slices.ContainsFunc(unfit, tagged) && r.bundlesFlushes() {
		op.Also, unfit = []fsm.NeededKey{fsm.AllKeys(0)}, nil
	}
	return op, unfit
}

// bundle has the groups take what they can together, and reports whether there was something.
func (r releaser) bundle(ctx context.Context, g *gathered) bool {
	var slots pieces.Slots
	now := pieces.Cut(g.pieces, g.has.of)
	for _, p := range now {
		if len(p.Bonds) > 0 {
			slots.Add(p.Slot)
		}
	}
	if now = slices.DeleteFunc(now, func(p *pieces.Piece) bool { return !slots.Has(p.Slot) }); len(now) == 0 {
		return false
	}
	op, unfit := r.bundleOf(now)
	if len(unfit) > 0 { // their own groups take them, when it is their turn
		g.pieces = without(g.pieces, unfit)
		return r.bundle(ctx, g)
	}
	if _, err := runOne(r.opt.Server, op); err != nil {
		r.opt.Logger.Debug("retrying transactions from another region", "error", err)
		return false
	}
	// Else the lenders' pieces would be seen once more.
	err := here(r.opt.Server).settled().all(ctx, slots, asking(pieces.Progressed, 0), func(*pieces.Answer, pieces.Slots) error { return nil })
	return err == nil && slices.ContainsFunc(now, func(p *pieces.Piece) bool { return r.slots.Has(p.Slot) && r.vector(p.Slot).Has(p.Stamp) })
}
