package regions

import (
	"context"
	"errors"
	"testing"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/regions/roster"
)

// TestDeltaSequence delivers deltas for a slot that has the first two writes of eu.
func TestDeltaSequence(t *testing.T) {
	write := func(n int64) stamp.Stamp { return stamp.Next(1000+n, 0, eu) }
	delta := func(n int64) *pieces.Piece {
		return &pieces.Piece{Before: write(n - 1), Stamp: write(n), Body: []byte("body")}
	}
	tooLarge, dependent, forked := delta(3), delta(3), delta(3)
	tooLarge.Body, forked.Before = nil, write(1)
	dependent.Seen = stamp.Vector{{Stamp: stamp.Next(1000, 0, stamp.LifeOf(2, 1))}}
	type deltas = []*pieces.Piece
	for name, c := range map[string]struct {
		deltas       deltas
		activeActive bool
		buffered     stamp.Stamp

		accepted int
		copies   bool
		err      error
	}{
		"in order":               {deltas: deltas{delta(3), delta(4)}, accepted: 2},
		"already applied":        {deltas: deltas{delta(1), delta(2), delta(3)}, accepted: 1},
		"after a buffered one":   {deltas: deltas{delta(4)}, buffered: write(3), accepted: 1},
		"already buffered":       {deltas: deltas{delta(3), delta(4)}, buffered: write(3), activeActive: true, accepted: 1},
		"gap":                    {deltas: deltas{delta(3), delta(5), delta(6)}, accepted: 1, copies: true},
		"too large":              {deltas: deltas{tooLarge, delta(4)}, copies: true},
		"needs a removed region": {deltas: deltas{dependent}, activeActive: true, copies: true},
		"restored primary":       {deltas: deltas{forked}, copies: true},
		"restored active region": {deltas: deltas{forked}, activeActive: true, err: errForked},
	} {
		s := &stream{fetcher: &fetcher{state: membershipOf(us)}}
		s.state.Merges = c.activeActive
		has := vectors{0: {{Stamp: write(2), Writes: 2}}}
		next, err := s.inSequence(t.Context(), c.deltas, has, map[uint16]stamp.Stamp{0: c.buffered})
		if len(next) != c.accepted || s.needsCopy.Has(0) != c.copies || !errors.Is(err, c.err) {
			t.Errorf("%s: accepted %d, copies the slot: %t, error: %v", name, len(next), s.needsCopy.Has(0), err)
		}
	}
}

// TestWantedSlots checks that a secondary region never goes back to another secondary's older data.
func TestWantedSlots(t *testing.T) {
	withSecondary(t, func(t *testing.T, s *secondary) {
		older, same, newer := s.set("a", "1"), s.set("a", "2"), s.set("a", "3")
		s.receive(0, older, same)
		for name, c := range map[string]struct {
			theirs        stamp.Stamp
			primary, want bool
		}{
			"primary is equal":    {same.Stamp, true, false},
			"primary is ahead":    {newer.Stamp, true, true},
			"secondary is ahead":  {newer.Stamp, false, true},
			"secondary is behind": {older.Stamp, false, false},
		} {
			from := &stream{fetcher: s.streams[0].fetcher, shared: pieces.AllSlots(), from: &roster.Member{Life: eu}, writes: c.primary}
			_, got, err := from.wants(t.Context(), &pieces.Copy{Slot: same.Slot, Vector: stamp.Vector{{Stamp: c.theirs}}})
			if got != c.want || err != nil {
				t.Errorf("%s: got %t (error: %v)", name, got, err)
			}
		}
	})
}

// TestFailedHeartbeatCopiesNoSlot checks that a working stream does not copy slots for the source's
// own writes, which would show parts of its transactions.
func TestFailedHeartbeatCopiesNoSlot(t *testing.T) {
	heartbeats := newHeartbeater(Options{}, nil, nil)
	writes := stamp.Vector{{Stamp: stamp.Next(1000, 0, eu), Writes: 1}}
	heartbeats.others[eu] = peerStatus{problem: errAbandoned, metrics: metrics{Writes: writes}}
	s := &stream{fetcher: &fetcher{state: membershipOf(us), heartbeats: heartbeats}}
	s.from, s.ask = s.state.Member(eu), func(context.Context, uint16, []byte) ([]byte, error) {
		return nil, errors.New("the stream looks for slots to copy")
	}
	if err := s.checkIndirect(t.Context()); err != nil {
		t.Error(err)
	}
}
