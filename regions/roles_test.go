package regions

import (
	"testing"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
)

// TestUnreplicatedWriteBackIsCounted covers an acknowledged transaction whose write-back is pending
// when the region is removed. With a count of 0, REGIONS JOIN would not save the data.
func TestUnreplicatedWriteBackIsCounted(t *testing.T) {
	s, locked := membershipOf(us), true
	s.Out, s.Aside = true, -1
	connect(t, s, newNode(t, membershipOf(eu), &fakeServer{}))
	r := newNode(t, s, &fakeServer{answer: func(shard int, q *pieces.Question, a *pieces.Answer) {
		switch {
		case shard != 0 || q.Kind != pieces.Vectors:
		case locked:
			a.Index, a.Loan, locked = 9, 8, false
		default:
			a.Copies = []pieces.Copy{{Vector: stamp.Vector{{Stamp: stamp.Next(1000, 0, us), Writes: 1}}}}
		}
	}})
	if err := r.countUnreplicated(t.Context(), s); err != nil || r.membership.now().Aside != 1 {
		t.Errorf("counted %d writes (error: %v), want 1", r.membership.now().Aside, err)
	}
}
