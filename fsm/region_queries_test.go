package fsm

import (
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
