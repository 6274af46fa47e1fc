package slots

import (
	"errors"
	"fmt"
	"slices"
)

// Move is slots on their way to another group. It is kept in the map, so that it goes on whoever dies: each group's leader
// moves what its own group has of them (node/internal/migration/moves.go).
type Move struct {
	ID    string  `json:"id"`    // 40 hexadecimal digits
	Node  string  `json:"node"`  // to whose group the slots go
	To    uint32  `json:"to"`    // that group
	Slots []Range `json:"slots"` // that are still to be moved

	// As it was at the beginning.
	All  []Range  `json:"all"`
	From []string `json:"from"` // nodes that led the groups of the slots

	Keys  int64 `json:"keys,omitempty"` // moved so far
	Bytes int64 `json:"bytes,omitempty"`

	Rate   int64 `json:"rate,omitempty"` // bytes a second at the most, for each group that gives some; 0: as many as it can
	Paused bool  `json:"paused,omitempty"`

	Began int64  `json:"began"`           // Unix ms, by the clock of who asked for it
	Until int64  `json:"until,omitempty"` // the same of who ended it
	Ended int64  `json:"ended,omitempty"` // version of the map in which it did; 0: it is under way
	State string `json:"state,omitempty"` // at its end: completed, cancelled or failed
	Error string `json:"error,omitempty"`
}

// EndMove ends a move before all slots are there. Those that are stay.
type EndMove struct {
	ID    string `json:"id"`
	State string `json:"state"`
	Error string `json:"error,omitempty"`
	At    int64  `json:"at"` // Unix ms
}

// endedMoves is how many moves that have ended the map has.
const endedMoves = 16

// MoveOf returns a move by its ID, nil if the map doesn't know it any more.
func (m *Map) MoveOf(id string) *Move {
	if i := slices.IndexFunc(m.Moves, func(mv *Move) bool { return mv.ID == id }); i >= 0 {
		return m.Moves[i]
	}
	return nil
}

// Moving returns the move under way of a slot, or nil.
func (m *Map) Moving(slot int) *Move {
	for _, mv := range m.Moves {
		if mv.Ended == 0 && slices.ContainsFunc(mv.Slots, func(r Range) bool { return r.First <= slot && slot <= r.Last }) {
			return mv
		}
	}
	return nil
}

// move begins a move, or changes how one goes on.
func (m *Map) move(want *Move) (*Map, error) {
	next := m.Clone()
	if mv := next.MoveOf(want.ID); mv != nil {
		if mv.Ended != 0 {
			return nil, fmt.Errorf("move %s has ended", mv.ID)
		}
		mv.Rate, mv.Paused = want.Rate, want.Paused
		return next, nil
	}
	to := m.Nodes[want.Node]
	switch {
	case to == nil:
		return nil, fmt.Errorf("no node %s", want.Node)
	case to.Failed:
		return nil, fmt.Errorf("node %s is down", want.Node)
	case to.Leaving:
		return nil, fmt.Errorf("node %s is leaving the cluster", want.Node)
	case to.Of != "":
		return nil, fmt.Errorf("node %s is a replica", want.Node)
	}
	if err := m.check(want.Slots, func(group uint32) bool { return group != 0 }, "is unassigned"); err != nil {
		return nil, err
	}
	group := next.home(want.Node).ID
	for _, r := range want.Slots {
		for s := r.First; s <= r.Last; s++ {
			if other := m.Moving(s); other != nil {
				return nil, &SlotError{s, "is being moved already, by " + other.ID}
			}
		}
	}
	began := *want
	began.To = group
	began.Slots = without(want.Slots, m.RangesOf(group))
	began.All = began.Slots
	for _, r := range began.All {
		for s := r.First; s <= r.Last; s++ {
			if from := m.Serving(s).Leader; from != "" && !slices.Contains(began.From, from) {
				began.From = append(began.From, from)
			}
		}
	}
	next.Moves = append(next.Moves, &began)
	if began.All == nil {
		began.Until = began.Began
		next.end(&began, "completed", "")
	}
	return next, nil
}

func (m *Map) endMove(e *EndMove) (*Map, error) {
	next := m.Clone()
	mv := next.MoveOf(e.ID)
	if mv == nil {
		return nil, errors.New("there is no such move")
	}
	if mv.Ended != 0 {
		return nil, fmt.Errorf("move %s has ended", mv.ID)
	}
	mv.Until = e.At
	next.end(mv, e.State, e.Error)
	return next, nil
}

// end ends a move of a map that isn't published yet.
func (m *Map) end(mv *Move, state, why string) {
	mv.Ended, mv.State, mv.Error = int64(m.Version), state, why
	ended := 0
	for i := len(m.Moves) - 1; i >= 0; i-- {
		if m.Moves[i].Ended == 0 {
			continue
		}
		if ended++; ended > endedMoves {
			m.Moves = slices.Delete(m.Moves, i, i+1)
		}
	}
}
