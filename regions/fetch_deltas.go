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
	"github.com/quorate/quorate/internal/knob"
)

// A stream replicates from a shard of another region by fetching deltas (pieces.Piece), each a
// change to one slot. They must be applied without gaps, after the writes that they depend on, and
// together with the rest of their transaction, whose tag (Bonds) they share.
//
// This file handles the deltas that a stream receives. Each is applied immediately if possible.
// Otherwise it waits in the reorder buffer, or its slot is copied in full. A copy (stream.miss
// schedules one) is the remedy if a delta is missing, or was too large to be sent and has no Body.
//
// With a single primary region, the deltas of a slot form one sequence. In an active-active
// database (state.Merges), each writer has its own. A writer is an incarnation (Life) of a region,
// which lasts until the region is restored or removed. Piece.Before is the previous timestamp in
// the sequence. With several writers, Piece.Seen is the slot's version vector at the writer, which
// names the writes that the delta depends on.
//
// Fetching is counted in rounds. A round ends when all streams from a region have fetched every
// write that it had begun before the round. That tells the shard when to stop waiting for the rest
// of a transaction (release.go).

// vectors maps slots to their version vectors.
type vectors map[uint16]stamp.Vector

func (vs vectors) of(slot uint16) stamp.Vector { return slices.Clone(vs[slot]) }

// vectors returns the local version vectors of the deltas' slots.
func (f *fetcher) vectors(all []*pieces.Piece) vectors {
	has := vectors{}
	f.g.View(func(m *fsm.Machine) {
		r := fsm.RegionOf(m)
		for _, p := range all {
			if _, known := has[p.Slot]; !known && r.State().Has() {
				has[p.Slot] = r.Vector(nil, p.Slot)
			}
		}
	})
	return has
}

// applyDeltas commits deltas in one log entry, and returns the slots for which they could not be
// applied.
func (f *fetcher) applyDeltas(all []*pieces.Piece) ([]uint16, error) {
	in, bytes := f.arrival(), 0
	for _, p := range all {
		bytes += len(p.Body)
	}
	if err := in.Pieces(all, f.state.Merges); err != nil || len(all) == 0 {
		return nil, err
	}
	return f.propose(in.Op(), bytes)
}

// receiveDeltas applies, buffers or discards each delta of an answer.
func (s *stream) receiveDeltas(ctx context.Context, a *pieces.Answer) error {
	waiting, missed := s.buffer.state(s.queue)
	for slot := range missed.All() {
		s.miss(slot)
	}
	// plain means that the deltas can be proposed unchecked: there is one writer, nothing is
	// buffered, and none has a transaction tag. The state machine rejects those that leave a gap.
	now, plain := []*pieces.Piece(nil), !s.state.Merges && len(waiting) == 0
	for i := range a.Pieces {
		p := &a.Pieces[i]
		switch {
		case !s.shared.Has(p.Slot):
			return pieces.ErrForm
		case len(p.Body) == 0 && !s.state.Merges:
			s.miss(p.Slot)
		case !s.needsCopy.Has(p.Slot): // Otherwise the slot copy will include the delta.
			now, plain = append(now, p), plain && len(p.Bonds) == 0
		}
	}
	var later []*pieces.Piece
	if !plain && len(now) > 0 {
		has := s.vectors(now)
		next, err := s.inSequence(ctx, now, has, maps.Clone(waiting))
		if err != nil {
			return s.removeIfForked(err)
		}
		// Cut selects the deltas whose dependencies and transactions are complete. The others are
		// buffered, and so are those whose slot already has buffered deltas.
		now = pieces.Cut(slices.DeleteFunc(slices.Clone(next), func(p *pieces.Piece) bool { return waiting[p.Slot] != 0 }), has.of)
		later = without(next, now)
	}
	untaken, err := s.applyDeltas(now)
	for _, slot := range untaken {
		s.miss(slot)
	}
	if err == nil {
		s.buffer.add(s.queue, slices.DeleteFunc(later, func(p *pieces.Piece) bool { return s.needsCopy.Has(p.Slot) }))
	}
	return err
}

// without removes the subset some from all, in place.
func without(all, some []*pieces.Piece) []*pieces.Piece {
	if len(some) == len(all) {
		return nil
	}
	out := make(map[*pieces.Piece]bool, len(some))
	for _, p := range some {
		out[p] = true
	}
	return slices.DeleteFunc(all, func(p *pieces.Piece) bool { return out[p] })
}

// inSequence returns the deltas that continue their slots without a gap, given the local vectors
// (has) and each slot's last buffered timestamp (last). It skips duplicates, and schedules a copy
// of a slot after a gap or if a dependency cannot arrive as a delta. It returns an error if a delta
// shows that the source (errForked) or this region (errBehind) has lost writes, as after a restore
// from a backup.
func (s *stream) inSequence(ctx context.Context, all []*pieces.Piece, has vectors, last map[uint16]stamp.Stamp) (next []*pieces.Piece, err error) {
	for _, p := range all {
		v := has[p.Slot]
		before := v.Newest()
		if s.state.Merges {
			before = v.Of(p.Stamp.Life()).Stamp
		}
		lost := func(cause stamp.Seen) bool {
			return !v.Has(cause.Stamp) && cause.Stamp.Life() != p.Stamp.Life() && !s.receivesFrom(cause.Stamp.Life())
		}
		switch before = max(before, last[p.Slot]); {
		case s.needsCopy.Has(p.Slot), v.Has(p.Stamp), p.Stamp <= last[p.Slot]:
		case before > p.Before && s.state.Merges:
			// The source has continued from an older state than the one that it had sent before.
			return nil, errForked
		case len(p.Body) == 0, before != p.Before, len(v) == 0:
			s.miss(p.Slot)
		case !v.Has(p.Seen.Of(s.state.Life).Stamp):
			// The writer had seen writes of this region that this region no longer has.
			return nil, errors.Join(errBehind, s.heartbeats.checkLostWrites(ctx, s.state.standing.View, &pieces.Copy{Slot: p.Slot, Vector: p.Seen}))
		case slices.ContainsFunc(p.Seen, lost):
			s.miss(p.Slot)
		default:
			next, last[p.Slot] = append(next, p), p.Stamp
		}
	}
	return next, nil
}

// maxBufferedBytes is the size of a stream's buffered deltas above which it stops fetching.
const maxBufferedBytes = 1 << 20

// awaitBufferSpace waits until the stream may fetch again, and returns the current round. A blocked
// stream cannot deliver missing transaction parts, so it finishes a round every second, which lets
// the shard stop waiting for them.
func (s *stream) awaitBufferSpace(ctx context.Context) (round uint64, err error) {
	for b, since := backoff(time.Millisecond, pollFast), time.Now(); ; {
		bytes, round := s.buffer.load(s.queue)
		if bytes <= knob.RegionHeld.Of(maxBufferedBytes) || !b.Sleep(ctx) {
			return round, ctx.Err()
		}
		if time.Since(since) < time.Second {
			continue
		}
		// The round counts only if the source still answers, with the same membership and slots.
		if _, err := s.question(ctx, &pieces.Question{Kind: pieces.Progressed, Slots: s.shared}); err != nil {
			return 0, err
		}
		s.buffer.finish(s.queue, round)
		since = time.Now()
	}
}

// advanceRound handles the answer to a request sent during a round. The stream finishes the round
// when it has caught up, and the source has released the key locks that it held at the round's
// first complete answer. Keys that a cross-shard transaction has locked produce their deltas only
// when it writes back their new values. a.Loan is the log index of the oldest such lock, or 0.
func (s *stream) advanceRound(round uint64, a *pieces.Answer) {
	if a.More {
		return
	}
	if s.round != round {
		s.round, s.roundFrom = round, a.Index
	}
	if a.Loan == 0 || a.Loan > s.roundFrom {
		s.buffer.finish(s.queue, round)
	}
}
