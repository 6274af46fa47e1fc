package pieces

import (
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/test/seeds"
)

var life = stamp.LifeOf(2, 3)

// TestForms: questions and answers are read as they were written, and whatever else comes is refused or harmless.
func TestForms(t *testing.T) {
	first := stamp.First(life)
	q := &Question{Kind: Compare, View: 9, After: 4, Wait: true, Newest: []stamp.Stamp{first, 0}}
	q.Slots.Add(3)
	q.Slots.Add(16383)
	a := &Answer{View: 9, Serves: AllSlots(), More: true, Loan: 2, Writes: stamp.Vector{{Stamp: first, Writes: 3}},
		Progress: []Progress{{life, 1, 2}}, Conflicts: []Conflict{{1, []byte("k"), "hash", []byte("f"), []byte("v"), first}}, Complete: 5, Codes: []string{"code"},
		Pieces: []Piece{{Slot: 3, Before: first, Stamp: stamp.Next(1, first, life), Writes: 2, Body: []byte("b")}},
		Copies: []Copy{{Slot: 4, Vector: stamp.Vector{{Stamp: first, Writes: 1}}, Body: []byte("c")}}}
	if got, err := ParseQuestion(q.Append(nil)); err != nil || !reflect.DeepEqual(got, q) {
		t.Errorf("%+v, %v", got, err)
	}
	if got, err := ParseAnswer(a.Append(nil)); err != nil || !reflect.DeepEqual(got, a) {
		t.Errorf("%+v, %v", got, err)
	}
	r := rand.New(rand.NewPCG(seeds.New(t), 1))
	for _, text := range [][]byte{q.Append(nil), a.Append(nil)} {
		for n := range len(text) {
			_, err1 := ParseQuestion(text[:n])
			if _, err2 := ParseAnswer(text[:n]); err1 == nil || err2 == nil {
				t.Errorf("the first %d bytes of %q are taken", n, text)
			}
			spoiled := append([]byte(nil), text...)
			spoiled[n] = byte(r.Uint32())
			_, _ = ParseQuestion(spoiled)
			_, _ = ParseAnswer(spoiled)
		}
	}
}

// TestRecentIsBounded: old pieces go, and who asks for them hears that.
func TestRecentIsBounded(t *testing.T) {
	var r Recent
	all, large := AllSlots(), (&Piece{Body: make([]byte, 1<<20)}).Append(nil)
	for index := range uint64(100) {
		r.Add(index+1, 0, large)
	}
	var lost, kept Answer
	r.After(&lost, 50, 100, &all, 1<<20)
	r.After(&kept, 90, 100, &all, 1<<20)
	if r.bytes > keepBytes || !lost.Lost || kept.Lost || !kept.More || len(kept.Pieces) != 1 || kept.Index != 91 {
		t.Errorf("%d bytes are kept; lost: %v, %v; more: %v, behind %d", r.bytes, lost.Lost, kept.Lost, kept.More, kept.Index)
	}
	if r.Add(101, keepFor+1, nil); len(r.entries) != 1 || !r.Newer(100) || r.Newer(101) {
		t.Errorf("after their time %d entries are kept", len(r.entries))
	}
}

// TestFollowStaysAboveFloor: an entry makes pieces several times, and may have lost some: those before a reset, or the first when they go. Who is told to
// ask behind an index mustn't hear that this is lost, or he compares again for ever.
func TestFollowStaysAboveFloor(t *testing.T) {
	piece := func(slot uint16) []byte {
		return (&Piece{Slot: slot, Before: 1, Stamp: 2, Body: []byte("x")}).Append(nil)
	}
	for name, begin := range map[string]func(*Recent){
		"reset":   func(r *Recent) { r.Reset(7) },
		"too old": func(r *Recent) { r.Add(7, 0, piece(0)) },
	} {
		var r Recent
		begin(&r)
		r.Add(7, 1, piece(1))
		r.Add(8, keepFor+1, piece(2))
		has, all := map[uint16]stamp.Stamp{1: 1, 2: 1}, AllSlots()
		var a Answer
		if r.After(&a, r.Follow(has, 8), 8, &all, 1<<20); a.Lost || len(a.Pieces) != 1 || has[1] != 1 || has[2] != 2 {
			t.Errorf("%s: lost: %v, %d pieces come, and lead to %v", name, a.Lost, len(a.Pieces), has)
		}
	}
}
