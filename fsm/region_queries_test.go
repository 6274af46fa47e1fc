package fsm

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm/pieces"
)

// TestAnswerEndsBetweenEntries covers an entry whose deltas are made in two steps, because another
// region's writes arrive in its middle. The first step alone fills an answer.
func TestAnswerEndsBetweenEntries(t *testing.T) {
	p := newWriters(t, 1).all[0]
	after := p.index
	p.apply(0, opOf("SET a "+strings.Repeat("x", answerBytes), 0), NewArrival(1, 0, 0).Op(), opOf("SET b 1", 0))
	a := askPair(p, &pieces.Question{Kind: pieces.Pieces, Slots: pieces.AllSlots(), After: after})
	if a.Index != p.index || len(a.Pieces) != 2 {
		t.Errorf("got %d deltas up to entry %d, want 2 up to entry %d", len(a.Pieces), a.Index, p.index)
	}
}

// TestHeldOmitsAppliedDeltas applies a reorder buffer step by step without publishing it again. If
// applied deltas were still reported, their transactions would be assembled a second time.
func TestHeldOmitsAppliedDeltas(t *testing.T) {
	x := newTwoRegions(t)
	for _, line := range []string{"INCR a", "MSET a 1 b 2", "INCR b", "INCR c", "MSET b 1 c 2", "INCR a"} {
		x.home.doWords(line)
	}
	all, held := x.pieces(), askPair(x.copy, &pieces.Question{Kind: pieces.Totals})
	RegionOf(x.copy.follower).Holds(&pieces.Answer{View: held.View, Since: held.Since, Pieces: all})
	for i := range all {
		x.takePieces(all[i])
		rest, tagged := all[i+1:], uint64(0)
		for _, p := range rest {
			tagged += uint64(min(len(p.Bonds), 1))
		}
		held = askPair(x.copy, &pieces.Question{Kind: pieces.Held})
		same := func(a, b pieces.Piece) bool { return a.Slot == b.Slot && a.Stamp == b.Stamp }
		if !slices.EqualFunc(held.Pieces, rest, same) || held.Count != tagged {
			t.Errorf("got %d deltas and %d with tags, want %d and %d", len(held.Pieces), held.Count, len(rest), tagged)
		}
	}
	x.mustBeEqual("after the last delta")
}
