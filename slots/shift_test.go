package slots

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/seeds"
)

// refused fails unless a change can't be made, for that reason.
func refused(t *testing.T, m *Map, ch Change, reason string) {
	t.Helper()
	if _, err := m.With(&ch); err == nil || !strings.Contains(err.Error(), reason) {
		t.Errorf("%v, want %q", err, reason)
	}
}

func foundMap(t *testing.T) *Map {
	t.Helper()
	m, err := Found("c", nodes(3), 0)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// TestShiftCalledOff: once a group's guard was raised, a shift from before changes nothing.
func TestShiftCalledOff(t *testing.T) {
	m := foundMap(t)
	shift := Change{Shift: &Shift{Slots: []Range{{5, 9}}, From: 1, To: 2}}
	raised := apply(t, m, Change{Guard: 1})
	if raised.Epoch != m.Epoch+1 {
		t.Errorf("epoch %d after %d: nobody can wait for the map", raised.Epoch, m.Epoch)
	}
	refused(t, raised, shift, "was canceled")
	refused(t, m, Change{Shift: &Shift{Slots: []Range{{5, 9}}, From: 2, To: 3}}, "served by another shard")
	refused(t, m, Change{Shift: &Shift{Slots: []Range{{5, 9}}, From: 1, To: 9}}, "no group")
	refused(t, m, Change{Shift: &Shift{From: 1, To: 2}}, "no slots")
	moved := apply(t, m, shift)
	if moved.Slots[4] != 1 || moved.Slots[5] != 2 || moved.Slots[9] != 2 || moved.Slots[10] != 1 || moved.Epoch != m.Epoch+1 {
		t.Errorf("slots 4-10 are of groups %v", moved.Slots[4:11])
	}
	refused(t, moved, shift, "served by another shard") // the same again
}

// TestMove: a move ends when its last slots have come, and only its own count.
func TestMove(t *testing.T) {
	m := foundMap(t)
	to := m.Groups[2].Preferred
	begin := func(id string, first, last int) Change {
		return Change{Move: &Move{ID: id, Node: to, Slots: []Range{{first, last}}}}
	}
	shift := func(move string, first, last int) Change {
		return Change{Shift: &Shift{Slots: []Range{{first, last}}, From: 1, To: 2, Move: move, Keys: 10, Bytes: 100}}
	}
	m = apply(t, m, begin("a", 5000, 6000)) // some are there already
	if mv := m.MoveOf("a"); Count(mv.All) != 461 || mv.To != 2 || m.Moving(5460) != mv || m.Moving(5461) != nil {
		t.Errorf("%+v", mv)
	}
	refused(t, m, begin("b", 5100, 5100), "is being moved already, by a")
	refused(t, m, shift("", 5100, 5100), "is being moved, by a")
	refused(t, m, shift("a", 4000, 5100), "is no longer part of the move a")
	refused(t, m, shift("x", 4000, 4100), "is no longer part of the move x")
	refused(t, m, Change{Move: &Move{ID: "c", Node: "nobody", Slots: []Range{{1, 1}}}}, "no node")
	m = apply(t, m, Change{Move: &Move{ID: "a", Rate: 7, Paused: true}})
	m = apply(t, m, shift("a", 5000, 5399))
	if mv := m.MoveOf("a"); mv.Rate != 7 || !mv.Paused || mv.Keys != 10 || fmt.Sprint(mv.Slots) != "[5400-5460]" || mv.Ended != 0 {
		t.Errorf("%+v", mv)
	}
	ended := apply(t, m, shift("a", 5400, 5460))
	if mv := ended.MoveOf("a"); mv.State != "completed" || mv.Ended == 0 || mv.Keys != 20 || mv.Bytes != 200 {
		t.Errorf("%+v", mv)
	}
	refused(t, ended, Change{EndMove: &EndMove{ID: "a", State: "cancelled"}}, "has ended")
	cancelled := apply(t, m, Change{EndMove: &EndMove{ID: "a", State: "cancelled"}})
	refused(t, cancelled, shift("a", 5400, 5460), "is no longer part of the move a")
	refused(t, cancelled, Change{EndMove: &EndMove{ID: "b"}}, "no such move")
	if cancelled.Slots[5000] != 2 || cancelled.Slots[5400] != 1 {
		t.Error("what has moved stays, and what hasn't")
	}
	for i := range 2 * endedMoves { // all slots are there already
		cancelled = apply(t, cancelled, begin(fmt.Sprint("m", i), 6000, 6001))
	}
	if len(cancelled.Moves) != endedMoves {
		t.Errorf("the map has %d moves", len(cancelled.Moves))
	}
}

// TestShiftsAtRandom: whatever is asked for in whatever order, a slot changes its group only by a shift from the group that has it,
// the moves under way never share a slot, and a map that comes out of a snapshot is the same.
func TestShiftsAtRandom(t *testing.T) {
	seed := seeds.New(t)
	r := rand.New(rand.NewPCG(seed, 1))
	m, made := foundMap(t), 0
	for i := range 3000 {
		first := r.IntN(200) * 80
		some := []Range{{first, first + r.IntN(300)}}
		ch := Change{}
		move := ""
		if len(m.Moves) > 0 {
			mv := m.Moves[r.IntN(len(m.Moves))]
			if move = mv.ID; r.IntN(2) == 0 && len(mv.Slots) > 0 {
				some = mv.Slots[:1]
			}
		}
		from := m.Slots[min(some[0].First, hashslot.Count-1)]
		switch r.IntN(12) {
		case 0:
			ch.Guard = 1 + uint32(r.IntN(3))
		case 1:
			ch.EndMove = &EndMove{ID: move, State: "cancelled"}
		case 2, 3, 4:
			ch.Move = &Move{ID: fmt.Sprint(i), Node: m.NodeIDs()[r.IntN(3)], Slots: some}
		default:
			ch.Shift = &Shift{Slots: some, From: from, To: 1 + uint32(r.IntN(3)), Guard: m.Groups[1].Guard, Move: move}
			if mv := m.MoveOf(move); mv != nil {
				ch.Shift.To = mv.To
			}
		}
		next, err := m.With(&ch)
		if err != nil {
			continue
		}
		made++
		for slot := range next.Slots {
			if next.Slots[slot] != m.Slots[slot] && (ch.Shift == nil || m.Slots[slot] != ch.Shift.From || next.Slots[slot] != ch.Shift.To) {
				t.Fatalf("slot %d goes from group %d to %d by %+v", slot, m.Slots[slot], next.Slots[slot], ch)
			}
		}
		var in [hashslot.Count]string
		for _, mv := range next.Moves {
			for _, s := range mv.Slots {
				for slot := s.First; slot <= s.Last && mv.Ended == 0; slot++ {
					if in[slot] != "" || next.Slots[slot] == mv.To {
						t.Fatalf("slot %d is moved by %s and %q, or is there already", slot, mv.ID, in[slot])
					}
					in[slot] = mv.ID
				}
			}
		}
		m = next
	}
	again, err := m.Image().Map()
	if err != nil || !reflect.DeepEqual(again.Moves, m.Moves) || again.Slots != m.Slots {
		t.Errorf("the map isn't the same after a snapshot: %v", err)
	}
	if made < 300 {
		t.Errorf("%d changes were made: that proves nothing", made)
	}
}
