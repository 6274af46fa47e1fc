package slots

import (
	"errors"
	"fmt"
	"slices"
)

// Move is a slot migration. It is stored in the map, so that it continues after any node fails. The
// primary of each source shard migrates its own slots (node/internal/migration/moves.go).
type Move struct {
	ID    string  `json:"id"`    // 40 hexadecimal digits
	Node  string  `json:"node"`  // the target node
	To    uint32  `json:"to"`    // the target shard
	Slots []Range `json:"slots"` // the slots that remain to be moved

	// The slots and their sources when the migration began.
	All  []Range  `json:"all"`
	From []string `json:"from"` // the primaries of the source shards

	Keys  int64 `json:"keys,omitempty"` // moved so far
	Bytes int64 `json:"bytes,omitempty"`

	Rate   int64 `json:"rate,omitempty"` // limit in bytes per second for each source shard, or 0
	Paused bool  `json:"paused,omitempty"`

	Began int64  `json:"began"`           // Unix ms, by the clock of the node that started it
	Until int64  `json:"until,omitempty"` // Unix ms, by the clock of the node that ended it
	Ended int64  `json:"ended,omitempty"` // the map version in which it ended; 0 while it runs
	State string `json:"state,omitempty"` // at its end: completed, cancelled or failed
	Error string `json:"error,omitempty"`
}

// EndMove is a change that ends a migration early. Slots that have moved stay at the target.
type EndMove struct {
	ID    string `json:"id"`
	State string `json:"state"`
	Error string `json:"error,omitempty"`
	At    int64  `json:"at"` // Unix ms
}

// endedMoves is how many finished migrations the map retains.
const endedMoves = 16

// MoveOf returns the migration with the given ID, or nil if the map does not have it.
func (m *Map) MoveOf(id string) *Move {
	if i := slices.IndexFunc(m.Moves, func(mv *Move) bool { return mv.ID == id }); i >= 0 {
		return m.Moves[i]
	}
	return nil
}

// Moving returns the running migration that has yet to move a slot, or nil.
func (m *Map) Moving(slot int) *Move {
	for _, mv := range m.Moves {
		if mv.Ended == 0 && slices.ContainsFunc(mv.Slots, func(r Range) bool { return r.First <= slot && slot <= r.Last }) {
			return mv
		}
	}
	return nil
}

// move starts a migration, or updates Rate and Paused of a running one.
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
	group := next.ensureShard(want.Node).ID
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

// end marks a migration as finished, and deletes the oldest finished ones beyond endedMoves. It
// modifies m, which must be a copy that no reader has seen yet (unpublished).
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
