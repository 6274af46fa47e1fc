package regions

import (
	"slices"
	"testing"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
)

func TestMarksWaitForLibrariesOfAllShards(t *testing.T) {
	for digests, want := range map[[2]uint64]bool{{2, 2}: true, {1, 2}: false, {2, 1}: false} {
		m := marks{writes: stamp.Vector{{Stamp: stamp.First(eu)}}, functions: 2}
		if got := m.reached(t.Context(), withLibraries(digests)); got != want {
			t.Errorf("with libraries %v, reached is %t", digests, got)
		}
	}
}

// TestMarksAreReachedSlotBySlot checks that a late write holds back only its own slot.
func TestMarksAreReachedSlotBySlot(t *testing.T) {
	at := func(unixMs int64) stamp.Vector { return stamp.Vector{{Stamp: stamp.Next(unixMs, 0, eu), Writes: 1}} }
	for replicated, want := range map[int64][]uint16{999: {1, 2}, 1000: {2}, 2000: nil, 2001: nil} {
		m := marks{slots: map[uint16]stamp.Vector{1: at(1000), 2: at(2000)}}
		reached := m.reached(t.Context(), &fakeServer{answer: func(_ int, q *pieces.Question, a *pieces.Answer) {
			for slot := range q.Slots.All() {
				a.Copies = append(a.Copies, pieces.Copy{Slot: slot, Vector: at(replicated)})
			}
		}})
		left := m.slotSet()
		if got := slices.Collect(left.All()); !slices.Equal(got, want) || reached != (want == nil) {
			t.Errorf("at %d: slots %v are left (reached: %t), want %v", replicated, got, reached, want)
		}
	}
}
