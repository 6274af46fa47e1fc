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
	"github.com/quorate/quorate/internal/planted"
)

// Of the pieces that a stream brings, the group takes at once those that it can. The others wait in its room, or their slots come whole.

// vectors are those of some slots.
type vectors map[uint16]stamp.Vector

func (vs vectors) of(slot uint16) stamp.Vector { return slices.Clone(vs[slot]) }

// vectors returns what the group has of the slots of pieces.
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

// take has the group take pieces in one entry, and returns the slots that it couldn't.
func (f *fetcher) take(all []*pieces.Piece) ([]uint16, error) {
	in, bytes := f.arrival(), 0
	for _, p := range all {
		bytes += len(p.Body)
	}
	if err := in.Pieces(all, f.state.Merges); err != nil || len(all) == 0 {
		return nil, err
	}
	return f.propose(in.Op(), bytes)
}

func (s *stream) takePieces(ctx context.Context, a *pieces.Answer) error {
	waiting, missed := s.room.state(s.queue)
	for slot := range missed.All() {
		s.miss(slot)
	}
	now, plain := []*pieces.Piece(nil), !s.state.Merges && len(waiting) == 0
	for i := range a.Pieces {
		p := &a.Pieces[i]
		if planted.On(planted.HalfTransactionSeen) {
			p.Bonds = nil
		}
		switch {
		case !s.its.Has(p.Slot):
			return pieces.ErrForm
		case len(p.Body) == 0 && !s.state.Merges:
			s.miss(p.Slot)
		case !s.lacks.Has(p.Slot): // else the copy will have it
			now, plain = append(now, p), plain && len(p.Bonds) == 0
		}
	}
	var later []*pieces.Piece
	if !plain && len(now) > 0 {
		has := s.vectors(now)
		next, err := s.follow(ctx, now, has, maps.Clone(waiting))
		if err != nil {
			return s.forked(err)
		}
		now = pieces.Cut(slices.DeleteFunc(slices.Clone(next), func(p *pieces.Piece) bool { return waiting[p.Slot] != 0 }), has.of)
		later = without(next, now)
	}
	untaken, err := s.take(now)
	for _, slot := range untaken {
		s.miss(slot)
	}
	if err == nil {
		s.room.add(s.queue, slices.DeleteFunc(later, func(p *pieces.Piece) bool { return s.lacks.Has(p.Slot) }))
	}
	return err
}

// without returns all but some.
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

// follow returns the pieces that come next in their slots, behind those that the group has and the last that wait. The slots of others have to come whole.
func (s *stream) follow(ctx context.Context, all []*pieces.Piece, has vectors, last map[uint16]stamp.Stamp) (next []*pieces.Piece, err error) {
	for _, p := range all {
		v := has[p.Slot]
		before := v.Newest()
		if s.state.Merges {
			before = v.Of(p.Stamp.Life()).Stamp
		}
		lost := func(cause stamp.Seen) bool {
			return !v.Has(cause.Stamp) && cause.Stamp.Life() != p.Stamp.Life() && !s.comesFrom(cause.Stamp.Life())
		}
		switch before = max(before, last[p.Slot]); {
		case s.lacks.Has(p.Slot), v.Has(p.Stamp):
		case before > p.Before && s.state.Merges:
			return nil, errForked
		case len(p.Body) == 0, before != p.Before, len(v) == 0:
			s.miss(p.Slot)
		case !v.Has(p.Seen.Of(s.state.Life).Stamp):
			return nil, errors.Join(errBehind, s.greeter.suspect(ctx, s.state.standing.View, &pieces.Copy{Slot: p.Slot, Vector: p.Seen}))
		case slices.ContainsFunc(p.Seen, lost):
			s.miss(p.Slot)
		default:
			next, last[p.Slot] = append(next, p), p.Stamp
		}
	}
	return next, nil
}

// mostHeld is how many bytes of a stream may wait before it fetches no more.
const mostHeld = 1 << 20

// makeRoom waits until the stream may go on, and returns the round that is running. While it can't hear more it has heard all.
func (s *stream) makeRoom(ctx context.Context) (round uint64, err error) {
	for b, since := backoff(time.Millisecond, lookSoon), time.Now(); ; {
		bytes, round := s.room.load(s.queue)
		if bytes <= knob.RegionHeld.Of(mostHeld) || !b.Sleep(ctx) {
			return round, ctx.Err()
		}
		if time.Since(since) < time.Second {
			continue
		}
		if _, err := s.question(ctx, &pieces.Question{Kind: pieces.Progressed, Slots: s.its}); err != nil {
			return 0, err
		}
		s.room.finish(s.queue, round)
		since = time.Now()
	}
}

// heardRound notes an answer to what was asked in a round. That is finished when the keys are back that were lent at its beginning: their pieces are made then.
func (s *stream) heardRound(round uint64, a *pieces.Answer) {
	if a.More {
		return
	}
	if s.round != round {
		s.round, s.roundFrom = round, a.Index
	}
	if a.Loan == 0 || a.Loan > s.roundFrom {
		s.room.finish(s.queue, round)
	}
}
