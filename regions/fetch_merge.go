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

// This file extends replication between regions (fetch.go) to active-active databases. Writes
// travel as deltas, each a change to one slot. A region writes under an incarnation (stamp.Life),
// an identity that ends when the region is removed or has lost writes.
//
// When several regions write, a shard fetches from each other region only the deltas that this
// source wrote itself. Writes of ended incarnations and of unreachable regions arrive indirectly,
// in slot copies from any region that has them. Each shard of a source is read by its own stream.
//
// Regions compare a slot by its version vector (stamp.Vector). For each incarnation, that has the
// timestamp of the last write that the slot has received, and the number of those writes.

const (
	// indirectInterval is how often a source is checked for writes of third regions.
	indirectInterval = time.Second
	// slotsAtOnce is the number of slots that are requested or scanned in one batch.
	slotsAtOnce = 256
)

// runAll fetches from all other regions until ctx ends. Meanwhile it deletes the expired keys that
// no region can have renewed (expiry.go). If this region writes, it also runs sweep until that has
// succeeded once.
func (f *fetcher) runAll(ctx context.Context) {
	var wg sync.WaitGroup
	for _, m := range f.state.Others() {
		wg.Go(func() { // Ends with ctx; waited for below.
			f.retryLoop(ctx, m.ID, func() error {
				err := f.from(ctx, &m, true)
				if a := f.heartbeats.of(m.ID); a.unreachable() {
					return nil // Heartbeats report unreachable regions.
				}
				return err
			})
		})
	}
	wg.Go(func() { f.settleExpired(ctx) }) // Ends with ctx; waited for below.
	for b := backoff(pollNormal, 10*time.Second); f.state.Takes() && f.sweep(ctx) != nil && b.Sleep(ctx); {
	}
	wg.Wait()
}

// sweep removes obsolete conflict resolution (CRDT) metadata, such as the deadline of a deleted
// hash field. That is the task of the region that wrote it, or of its successor, and normally
// happens during a merge. sweep finds what no merge has cleaned up: metadata left by ended
// incarnations, and metadata that arrived while this region was not writing. See fsm.Region.Untidy.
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

// receivesFrom reports whether an incarnation's deltas arrive directly: it is current, and its
// region is not known to be unreachable. The stream's own source is reachable even if a heartbeat
// has failed, because that may have gone to another of its nodes.
func (s *stream) receivesFrom(life stamp.Life) bool {
	m := s.state.Living(life)
	if m == nil {
		return false
	}
	a := s.heartbeats.of(m.ID)
	return m.ID == s.from.ID || !a.unreachable()
}

var (
	errBehind = errors.New("another region has writes from this region that this region has lost")
	errForked = errors.New("the region has lost writes and has since made new ones in their place")
)

// removeIfForked removes the source region if err is errForked, and returns err. After such a fork,
// the data that the region has lost cannot be distinguished from data that it has deleted.
func (s *stream) removeIfForked(err error) error {
	if !errors.Is(err, errForked) {
		return err
	}
	s.opt.Logger.Error("removing a region: it was restored from older files while it could not reach the other regions", "region", s.from.Name)
	_, failed := s.heartbeats.membership.change(func(r *roster.Region) error {
		if !r.Out && r.Living(s.from.Life) != nil {
			r.GiveUp(s.from.ID)
		}
		return nil
	})
	return errors.Join(err, failed)
}

// wantsMerged decides whether a slot must be copied: it reports whether the source's version c has
// writes that the local slot, with vector own, lacks. It also detects whether either region has
// lost writes of its own, for example in a restore from a backup:
//
//   - If the source's last write is newer than the last one received from it, but its count of
//     writes is no higher, it has lost some and has continued to write. It is removed.
//   - If its last write is older, a heartbeat asks the source to check its slot against own.
//   - If it has writes of this region that the local slot lacks, this region checks itself, and
//     stops writing if the loss is confirmed.
func (s *stream) wantsMerged(ctx context.Context, c *pieces.Copy, own stamp.Vector) (bool, error) {
	theirs, ofThem := c.Vector.Of(s.from.Life), own.Of(s.from.Life)
	switch {
	case len(c.Vector) == 0:
		return false, nil
	case theirs.Stamp > ofThem.Stamp && theirs.Writes <= ofThem.Writes && theirs.Writes > 0:
		return false, s.removeIfForked(errForked)
	case theirs.Stamp < ofThem.Stamp: // The source lost writes, or a third region relayed newer ones.
		// An error is harmless, because the source also detects a loss itself.
		_ = s.heartbeats.send(ctx, s.from, &heartbeat{Ahead: &pieces.Copy{Slot: c.Slot, Vector: own}})
	case len(own) > 0 && !own.Has(c.Vector.Of(s.state.Life).Stamp):
		if err := s.heartbeats.checkLostWrites(ctx, s.state.standing.View, c); err != nil {
			return false, err
		}
	}
	return !own.Covers(c.Vector), nil
}

// checkIndirect schedules a copy of each slot in which the source has more writes of an incarnation
// whose deltas do not arrive directly. It fetches the slots' vectors only if the totals over all
// slots, which come with heartbeats, show that the source has more of those writes.
func (s *stream) checkIndirect(ctx context.Context) error {
	if time.Since(s.indirectChecked) < indirectInterval {
		return nil
	}
	s.indirectChecked = time.Now()
	lives := slices.DeleteFunc(slices.Clone(s.heartbeats.of(s.from.ID).metrics.Writes), func(seen stamp.Seen) bool { return s.receivesFrom(seen.Stamp.Life()) })
	if lives.Beyond(s.heartbeats.lastMetrics().Writes) == 0 {
		return nil
	}
	a, err := s.question(ctx, &pieces.Question{Kind: pieces.Vectors, Slots: s.shared})
	if err != nil {
		return err
	}
	for _, c := range a.Copies {
		has := s.vector(c.Slot)
		if s.shared.Has(c.Slot) && slices.ContainsFunc(lives, func(l stamp.Seen) bool { return !has.Has(c.Vector.Of(l.Stamp.Life()).Stamp) }) {
			s.miss(c.Slot)
		}
	}
	return nil
}
