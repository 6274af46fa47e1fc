package regions

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/regions/roster"
)

// Where several regions write, a group fetches from each other region the pieces that this has written. What a region has of lives that are over, or aren't
// reached from here, it gets as copies of the slots.

const (
	// hearsayEvery is how often a region is asked for what it has of others.
	hearsayEvery = time.Second
	// slotsAtOnce is how many are asked for, or looked through, at a time.
	slotsAtOnce = 256
)

// runAll fetches from all other regions.
func (f *fetcher) runAll(ctx context.Context) {
	var wg sync.WaitGroup
	for _, m := range f.state.Others() {
		wg.Go(func() { // Ends with ctx; waited for below.
			f.insist(ctx, m.ID, func() error {
				err := f.from(ctx, &m, true)
				if a := f.greeter.of(m.ID); a.lost() {
					return nil // the greeter says so
				}
				return err
			})
		})
	}
	wg.Go(func() { f.settleExpired(ctx) }) // Ends with ctx; waited for below.
	for b := backoff(lookOften, 10*time.Second); f.state.Takes() && f.sweep(ctx) != nil && b.Sleep(ctx); {
	}
	wg.Wait()
}

// sweep has the group end what it looks after and hasn't come across: what lives that are over have left, and what came while it didn't write.
func (f *fetcher) sweep(ctx context.Context) error {
	for slots := range slices.Chunk(slices.Collect(f.slots.All()), slotsAtOnce/4) {
		in := fsm.NewArrival(f.state.epoch(), 0, 0)
		f.g.View(func(m *fsm.Machine) {
			for _, slot := range slots {
				if r := fsm.RegionOf(m); r.State().Merges() && r.Untidy(slot) {
					in.Tidy(slot)
				}
			}
		})
		if !retry.Sleep(ctx, time.Millisecond) {
			return nil
		}
		if !in.Empty() {
			if _, err := f.propose(in.Op(), 0); err != nil {
				return err
			}
		}
	}
	return nil
}

// comesFrom reports whether the pieces of a life come here.
func (f *fetcher) comesFrom(life stamp.Life) bool {
	m := f.state.Living(life)
	if m == nil {
		return false
	}
	a := f.greeter.of(m.ID)
	return !a.lost()
}

var (
	errBehind = errors.New("another region has writes from this region that this region has lost")
	errForked = errors.New("the region has lost writes and has since made new ones in their place")
)

// forked gives the other region up if that is the error. Nobody could tell any more what it has deleted from what it has lost.
func (s *stream) forked(err error) error {
	if !errors.Is(err, errForked) {
		return err
	}
	s.opt.Logger.Error("removing a region: it was restored from older files while it could not reach the other regions", "region", s.from.Name)
	_, failed := s.greeter.ledger.change(func(r *roster.Region) error {
		if !r.Out && r.Living(s.from.Life) != nil {
			r.GiveUp(s.from.ID)
		}
		return nil
	})
	return errors.Join(err, failed)
}

// wantsMerged reports whether a copy has something that the slot here, with a vector, lacks.
func (s *stream) wantsMerged(ctx context.Context, c *pieces.Copy, own stamp.Vector) (bool, error) {
	theirs, ofThem := c.Vector.Of(s.from.Life), own.Of(s.from.Life)
	switch {
	case len(c.Vector) == 0:
		return false, nil
	case theirs.Stamp > ofThem.Stamp && theirs.Writes <= ofThem.Writes && theirs.Writes > 0:
		return false, s.forked(errForked)
	case theirs.Stamp < ofThem.Stamp: // or a third region has brought what it has written since
		_ = s.greeter.greet(ctx, s.from, &greeting{Ahead: &pieces.Copy{Slot: c.Slot, Vector: own}}) // it finds out by itself, too
	case len(own) > 0 && !own.Has(c.Vector.Of(s.state.Life).Stamp):
		if err := s.greeter.suspect(ctx, s.state.standing.View, c); err != nil {
			return false, err
		}
	}
	return !own.Covers(c.Vector), nil
}

// hearsay notes the slots in which the other region has more of lives whose pieces don't come here.
func (s *stream) hearsay(ctx context.Context) error {
	if time.Since(s.heard) < hearsayEvery {
		return nil
	}
	s.heard = time.Now()
	lives := slices.DeleteFunc(slices.Clone(s.greeter.of(s.from.ID).figures.Writes), func(seen stamp.Seen) bool { return s.comesFrom(seen.Stamp.Life()) })
	if lives.Beyond(s.greeter.lastFigures().Writes) == 0 {
		return nil
	}
	a, err := s.question(ctx, &pieces.Question{Kind: pieces.Vectors, Slots: s.its})
	if err != nil {
		return err
	}
	for _, c := range a.Copies {
		has := s.vector(c.Slot)
		if s.its.Has(c.Slot) && slices.ContainsFunc(lives, func(l stamp.Seen) bool { return !has.Has(c.Vector.Of(l.Stamp.Life()).Stamp) }) {
			s.miss(c.Slot)
		}
	}
	return nil
}
