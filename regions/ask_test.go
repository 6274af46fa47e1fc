package regions

import (
	"context"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/slots/hashslot"
)

// TestTotalsWhileSlotsMove: a slot that goes from a group that was asked to one that wasn't counts once. Each has had one write.
func TestTotalsWhileSlotsMove(t *testing.T) {
	one := stamp.Vector{{Stamp: stamp.First(stamp.LifeOf(0, 1)), Writes: 1}}
	ask := asker(func(_ context.Context, slot uint16, question []byte) ([]byte, error) {
		q, err := pieces.ParseQuestion(question)
		if err != nil {
			return nil, err
		}
		a := &pieces.Answer{View: 7, Serves: pieces.AllSlots()}
		if a.Serves.Remove(0); slot == 0 {
			a.Serves = pieces.Slots{0b11}
		}
		for its := range a.Serves.All() {
			if q.Kind == pieces.Totals {
				a.Writes = a.Writes.Plus(one)
			} else if q.Slots.Has(its) {
				a.Copies = append(a.Copies, pieces.Copy{Slot: its, Vector: one})
			}
		}
		return a.Append(nil), nil
	})
	if sum, err := ask.totals(t.Context(), 7); err != nil || sum.Writes.Writes() != hashslot.Count || sum.Missing > 0 {
		t.Errorf("%v, with %d missing: %v", sum.Writes, sum.Missing, err)
	}
}

// TestTotalsAfterWrongClock: up to when a region has all isn't known while a group says a time that hasn't come. The other groups' would announce too much.
func TestTotalsAfterWrongClock(t *testing.T) {
	now := time.Now().UnixMilli()
	for said, want := range map[int64]int64{now - 5000: now - 5000, now + time.Hour.Milliseconds(): 0} {
		ask := asker(func(_ context.Context, slot uint16, _ []byte) ([]byte, error) {
			a := &pieces.Answer{View: 7, Serves: pieces.AllSlots(), Complete: now}
			if a.Serves.Remove(0); slot == 0 {
				a.Serves, a.Complete = pieces.Slots{1}, said
			}
			return a.Append(nil), nil
		})
		if sum, err := ask.totals(t.Context(), 7); err != nil || sum.Complete != want {
			t.Errorf("a group says %d at %d, and the region %d: %v", said, now, sum.Complete, err)
		}
	}
}
