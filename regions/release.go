package regions

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Another region's writes arrive as deltas, each a change to one slot, so a transaction can arrive
// in several parts. This file applies buffered deltas so that replicated transactions become
// visible atomically.
//
// The deltas of a transaction share a tag (pieces.Bond). They may come from several source shards
// and belong to several local shards, each of which holds its part in its reorder buffer, a queue
// in the primary's memory. Of the shards with tagged deltas, the one with the lowest slot collects
// them from the others, and applies all complete transactions as one cross-shard "bundle"
// (fsm/region_bundles.go). Applying a delta is idempotent, so it is harmless if two shards do this
// at once.
//
// The deltas of a slot are applied in order, so an incomplete transaction also holds up the later
// deltas of its slots, and their transactions. pieces.Cut selects what can be applied, given each
// slot's version vector, which tells what the slot has already.
//
// A single fetching node per region would need no collection, but all replicated writes would pass
// through it. Applying deltas on arrival and making readers wait for the rest would leave keys
// unreadable while the link is down.
//
// A delta that is lost or cannot be applied is made up for by a full copy of its slot from the
// source region. A part therefore never arrives if such a copy has replaced it. That is certain
// once every shard has completed a fetch round since the other parts arrived. Those parts then lose
// their tag and are applied alone. A round ends when a shard has fetched all writes that the source
// region had begun before the round started. Rounds are counted for each source, that is, each
// incarnation of a region (stamp.Life).

const (
	// dependencyTimeout is how long a delta waits for a third region's writes that its writer had
	// seen. After that its slot is copied in full, which includes those writes.
	dependencyTimeout = time.Second
	// lateAfter is the wait after which any shard checks whether the missing parts can still
	// arrive.
	lateAfter = 100 * time.Millisecond
	// starvationTimeout is how long a complete transaction waits behind ever new incomplete ones.
	// Under load on a few slots, there may always be an incomplete one.
	starvationTimeout = 5 * time.Second
	// maxHold is how long a delta waits for another local shard to receive its part. After that its
	// slot is copied in full.
	maxHold = 30 * time.Second
)

// A releaser applies the deltas in a shard's reorder buffer.
type releaser struct {
	*fetcher
	marks map[stamp.Life]roundMark
	seen  map[pieces.Bond]uint64 // The number of parts of each transaction at the last untagStuck.
}

// A roundMark records each shard's round number for one source at a point in time. Shards are
// identified by their first slot.
type roundMark struct {
	at     time.Time
	rounds map[uint16]uint64
}

// release applies buffered deltas as they become ready, until ctx ends.
func (f *fetcher) release(ctx context.Context) {
	context.AfterFunc(ctx, f.buffer.close)
	r := releaser{f, map[stamp.Life]roundMark{}, map[pieces.Bond]uint64{}}
	for b := backoff(time.Millisecond/2, pollFast); ctx.Err() == nil; {
		switch held := r.sweep(); {
		case len(held) == 0:
			select {
			case <-ctx.Done():
			case <-f.buffer.wake:
			}
			b.Reset()
		case r.applyLocal(held), r.applyCrossShard(ctx, held):
			b.Reset()
		default:
			b.Sleep(ctx)
		}
	}
}

func deltasOf(held []*heldDelta) (all []*pieces.Piece) {
	for _, h := range held {
		all = append(all, &h.Piece)
	}
	return all
}

// sweep removes the deltas that have been applied or have timed out, and returns the rest. A delta
// times out early if a write that it depends on (Seen) is neither applied nor buffered. Its slot is
// then copied in full.
func (r releaser) sweep() []*heldDelta {
	type of struct {
		slot uint16
		life stamp.Life
	}
	held, last := r.buffer.all(), map[of]stamp.Stamp{}
	has := r.vectors(deltasOf(held))
	for _, h := range held {
		last[of{h.Slot, h.Stamp.Life()}] = h.Stamp
	}
	taken := func(h *heldDelta) bool { return has[h.Slot].Has(h.Stamp) }
	lost := map[*heldDelta]bool{}
	for _, h := range held {
		lacks := func(cause stamp.Seen) bool {
			return !has[h.Slot].Has(cause.Stamp) && last[of{h.Slot, cause.Stamp.Life()}] < cause.Stamp
		}
		switch age := time.Since(h.arrived); {
		case taken(h):
		case age > dependencyTimeout && slices.ContainsFunc(h.Seen, lacks), age > maxHold:
			lost[h] = true
		}
	}
	if len(lost) == 0 && !slices.ContainsFunc(held, taken) {
		return held
	}
	r.buffer.remove(taken, func(h *heldDelta) bool { return lost[h] })
	return r.buffer.all()
}

// applyLocal applies the deltas that depend on no other shard, and reports whether it committed
// any.
func (r releaser) applyLocal(held []*heldDelta) bool {
	all := deltasOf(held)
	now := pieces.Cut(all, r.vectors(all).of)
	if len(now) == 0 {
		return false
	}
	untaken, err := r.applyDeltas(now)
	// Slots whose deltas could not be applied lose their buffered ones, and are copied in full.
	var whole pieces.Slots
	for _, slot := range untaken {
		whole.Add(slot)
	}
	r.buffer.remove(func(*heldDelta) bool { return false }, func(h *heldDelta) bool { return whole.Has(h.Slot) })
	return err == nil
}

// gathered is the content of all shards' reorder buffers.
type gathered struct {
	deltas []*pieces.Piece
	has    vectors
	rounds map[uint16]map[stamp.Life]uint64 // By the shard's first slot.
	lowest bool                             // No shard with a lower first slot has tagged deltas.
}

var errNotLowest = errors.New("a shard with a lower number receives the deltas")

// gather collects the buffered deltas of all shards. Unless wantsAll is set, it stops with
// errNotLowest if a lower shard is responsible for them.
func (r releaser) gather(ctx context.Context, wantsAll bool) (*gathered, error) {
	own, _ := r.slots.First()
	g := &gathered{has: vectors{}, rounds: map[uint16]map[stamp.Life]uint64{}, lowest: true}
	return g, askLocal(r.opt.Server).all(ctx, pieces.AllSlots(), func(left *pieces.Slots) *pieces.Question {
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
			g.deltas = append(g.deltas, &a.Pieces[i])
		}
		for _, c := range a.Copies {
			g.has[c.Slot] = c.Vector
		}
		g.rounds[first] = a.Rounds
		return nil
	})
}

// applyCrossShard applies the complete transactions if this shard is responsible for them, and
// reports whether it made progress. It also untags this shard's stuck deltas. A shard that has all
// slots needs only the latter, because applyLocal applies its complete transactions.
func (r releaser) applyCrossShard(ctx context.Context, held []*heldDelta) bool {
	bound := slices.DeleteFunc(slices.Clone(held), func(h *heldDelta) bool { return len(h.Bonds) == 0 })
	late := slices.ContainsFunc(bound, func(h *heldDelta) bool { return time.Since(h.first) > lateAfter })
	if len(bound) == 0 || !late && r.slots.Len() == hashslot.Count {
		return false
	}
	asked := time.Now()
	g, err := r.gather(ctx, late)
	if err != nil {
		return false
	}
	if late {
		r.untagStuck(bound, g, asked)
	}
	return g.lowest && r.bundle(ctx, g)
}

// untagStuck removes the tags of transactions that cannot be applied atomically: a part will never
// arrive, cannot be bundled (see bundleOf), or is starved (see starvationTimeout). Their deltas are
// then applied separately, and no longer hold up their slots. It considers only deltas that have
// waited for a full round. bound holds this shard's tagged deltas, and g was gathered at the time
// asked.
func (r releaser) untagStuck(bound []*heldDelta, g *gathered, asked time.Time) {
	heard := map[stamp.Life]time.Time{}
	for _, h := range bound {
		if _, looked := heard[h.life]; !looked {
			heard[h.life] = r.fetchedUpTo(h.life, g, asked)
		}
	}
	if bound = slices.DeleteFunc(bound, func(h *heldDelta) bool { return h.first.After(heard[h.life]) }); len(bound) == 0 {
		return
	}
	parts := map[pieces.Bond]uint64{}
	for _, p := range g.deltas {
		for _, b := range p.Bonds {
			parts[b]++
		}
	}
	// A transaction that has stayed incomplete starves no other, because its shards will untag it.
	// That is normal for a bundle whose write-backs are delayed by a failover.
	deltas := withoutTags(g.deltas, func(b pieces.Bond) bool { return r.seen[b] > 0 && parts[b] < b.Parts })
	clear(r.seen)
	maps.Copy(r.seen, parts)
	ready, unfit := map[pieces.Bond]bool{}, map[pieces.Bond]bool{}
	for _, p := range pieces.Cut(deltas, g.has.of) {
		for _, b := range p.Bonds {
			_, flushes := r.bundleOf([]*pieces.Piece{p}) // No bundle will ever include such a delta.
			ready[b], unfit[b] = true, unfit[b] || flushes != nil
		}
	}
	r.buffer.untag(bound, func(h *heldDelta, b pieces.Bond) bool {
		if !ready[b] {
			h.noteBlocked(asked)
		}
		return parts[b] < b.Parts || unfit[b] || !ready[b] && h.blockedFor >= starvationTimeout
	})
}

// noteBlocked records that a delta is behind an incomplete transaction. A long time since the last
// call counts only in part, because replication may have stalled.
func (h *heldDelta) noteBlocked(now time.Time) {
	if !h.blocked.IsZero() {
		h.blockedFor += min(now.Sub(h.blocked), starvationTimeout/2)
	}
	h.blocked = now
}

// withoutTags returns copies of deltas that lack the tags for which omit returns true.
func withoutTags(deltas []*pieces.Piece, omit func(pieces.Bond) bool) []*pieces.Piece {
	copies := make([]*pieces.Piece, len(deltas))
	for i, p := range deltas {
		copies[i] = new(*p)
		copies[i].Bonds = slices.DeleteFunc(slices.Clone(p.Bonds), omit)
	}
	return copies
}

// fetchedUpTo returns a time since which every shard has completed a full round for a source, or
// zero. A delta that was buffered before that time has waited for a full round.
//
// It compares the round numbers in g with the source's roundMark. Once all shards have advanced far
// enough, it returns the mark's time and sets a new mark. If a shard is not in the mark, it starts
// over.
func (r releaser) fetchedUpTo(life stamp.Life, g *gathered, asked time.Time) time.Time {
	mark, next, over := r.marks[life], roundMark{asked, map[uint16]uint64{}}, true
	for first, its := range g.rounds {
		before, known := mark.rounds[first]
		switch next.rounds[first] = its[life]; {
		case its[life] == 0:
			return time.Time{}
		case !known:
			mark.at = time.Time{}
		case its[life]-before < 2: // The first round may have begun before the mark.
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

// bundleOf returns the operation that applies deltas as one transaction, and the deltas that it
// cannot include (unfit). A delta with a flush does not name its keys, so it is normally unfit. If
// it is part of a transaction, and the feature level allows it, the operation locks all keys
// instead.
func (r releaser) bundleOf(deltas []*pieces.Piece) (op fsm.Op, unfit []*pieces.Piece) {
	op, unfit = fsm.Bundle(r.state.epoch(), deltas)
	tagged := func(p *pieces.Piece) bool { return len(p.Bonds) > 0 }
	if slices.ContainsFunc(unfit, tagged) && r.bundlesFlushes() {
		op.Also, unfit = []fsm.NeededKey{fsm.AllKeys(0)}, nil
	}
	return op, unfit
}

// bundle applies the complete transactions in g as one cross-shard transaction, and reports whether
// a delta of this shard was applied.
func (r releaser) bundle(ctx context.Context, g *gathered) bool {
	var slots pieces.Slots
	now := pieces.Cut(g.deltas, g.has.of)
	for _, p := range now {
		if len(p.Bonds) > 0 {
			slots.Add(p.Slot)
		}
	}
	if now = slices.DeleteFunc(now, func(p *pieces.Piece) bool { return !slots.Has(p.Slot) }); len(now) == 0 {
		return false
	}
	op, unfit := r.bundleOf(now)
	if len(unfit) > 0 { // Their own shards apply these later.
		g.deltas = without(g.deltas, unfit)
		return r.bundle(ctx, g)
	}
	if _, err := runOne(r.opt.Server, op); err != nil {
		r.opt.Logger.Debug("retrying transactions from another region", "error", err)
		return false
	}
	// The other shards get their results of a cross-shard transaction later, in write-backs. Wait
	// for those, or their deltas would be gathered again.
	err := askLocal(r.opt.Server).afterWriteBacks().all(ctx, slots, asking(pieces.Progressed, 0), func(*pieces.Answer, pieces.Slots) error { return nil })
	return err == nil && slices.ContainsFunc(now, func(p *pieces.Piece) bool { return r.slots.Has(p.Slot) && r.vector(p.Slot).Has(p.Stamp) })
}
