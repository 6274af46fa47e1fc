package slots

import (
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// How slots change their group. A slot has one owner at every index of the control group's log, and a group serves a slot
// only while its own log says so. The group that has the slots
//
//  1. seals them in its log: from that entry on it refuses them, whoever leads it (fsm/sealed.go);
//  2. hears from the new owner's log that all their keys are there, and those of no other attempt;
//  3. has the control group enter the new owner (Shift);
//  4. and the new owner takes them over in its log, at once or when its leader sees the map.
//
// If that is broken off between 1 and 3, nobody serves the slots, and nobody knows whether a Shift is still on its way. So the
// next leader first raises the group's Guard, by which every Shift that was made before is refused, and goes by the map
// of that very change or a later one. To keep the seal in the map instead would cost another entry for each shift.

// Shift gives slots of a group to another one, or to none.
type Shift struct {
	Slots []Range `json:"slots"`
	From  uint32  `json:"from"`
	Guard uint64  `json:"guard"`          // of the group From
	To    uint32  `json:"to"`             // 0: nobody serves them any more
	Move  string  `json:"move,omitempty"` // of which it is a part
	Keys  int64   `json:"keys,omitempty"` // that were moved
	Bytes int64   `json:"bytes,omitempty"`
	At    int64   `json:"at"` // Unix ms
}

func (m *Map) shift(s *Shift) (*Map, error) {
	from := m.Groups[s.From]
	switch {
	case from == nil || s.To != 0 && m.Groups[s.To] == nil:
		return nil, fmt.Errorf("no group %d or no group %d", s.From, s.To)
	case m.Swaps():
		return nil, errSwaps
	case from.Guard != s.Guard && !planted.On(planted.CalledOffShiftCounts):
		return nil, errors.New("this slot migration step was canceled")
	}
	if err := m.check(s.Slots, func(group uint32) bool { return group == s.From }, "is served by another shard"); err != nil {
		return nil, err
	}
	for _, r := range s.Slots {
		for slot := r.First; slot <= r.Last; slot++ {
			switch mv := m.Moving(slot); {
			case mv == nil && s.Move != "":
				return nil, &SlotError{slot, "is no longer part of the move " + s.Move}
			case mv != nil && mv.ID != s.Move:
				return nil, &SlotError{slot, "is being moved, by " + mv.ID}
			}
		}
	}
	var of *Move
	next := m.Clone()
	if s.Move != "" {
		if of = next.MoveOf(s.Move); of == nil || of.Ended != 0 || of.To != s.To {
			return nil, errors.New("the move of these slots has ended")
		}
	}
	next.Epoch++
	next.Claimed = true
	next.set(s.Slots, s.To)
	if of != nil {
		of.Keys, of.Bytes = of.Keys+s.Keys, of.Bytes+s.Bytes
		if of.Slots = without(of.Slots, s.Slots); len(of.Slots) == 0 {
			of.Until = s.At
			next.end(of, "completed", "")
		}
	}
	return next, nil
}

// check returns an error that names the first slot of which the group that serves it isn't right.
func (m *Map) check(ranges []Range, right func(group uint32) bool, problem string) error {
	if len(ranges) == 0 {
		return errors.New("no slots")
	}
	for _, r := range ranges {
		if r.First < 0 || r.Last >= hashslot.Count || r.First > r.Last {
			return fmt.Errorf("invalid slot range %d-%d", r.First, r.Last)
		}
		for s := r.First; s <= r.Last; s++ {
			if !right(m.Slots[s]) {
				return &SlotError{s, problem}
			}
		}
	}
	return nil
}

// SlotError says what is wrong with a slot.
type SlotError struct {
	Slot    int
	Problem string
}

// Error implements error.
func (e *SlotError) Error() string { return fmt.Sprintf("slot %d %s", e.Slot, e.Problem) }

// set gives slots to a group of a map that isn't published yet.
func (m *Map) set(ranges []Range, group uint32) {
	for _, r := range ranges {
		for s := r.First; s <= r.Last; s++ {
			m.Slots[s] = group
		}
	}
}

// assign gives slots that nobody serves to a node.
func (m *Map) assign(node string, ranges []Range) (*Map, error) {
	next := m.Clone()
	next.Epoch++
	if err := next.give(node, ranges); err != nil {
		return nil, err
	}
	return next, nil
}

// give is assign for a map that isn't published yet.
func (m *Map) give(node string, ranges []Range) error {
	if m.Nodes[node] == nil {
		return fmt.Errorf("no node %s", node)
	}
	if len(ranges) == 0 { // they will come
		m.home(node)
		return nil
	}
	if err := m.check(ranges, func(group uint32) bool { return group == 0 }, "is already busy"); err != nil {
		return err
	}
	m.set(ranges, m.home(node).ID)
	m.Claimed = true
	return nil
}

// HomeOf returns the group that a node is to lead, the first if there are several, nil if there is none: what Redis calls the
// shard of a master.
func (m *Map) HomeOf(node string) *Group {
	for _, id := range m.GroupIDs() {
		if g := m.Groups[id]; g.Preferred == node {
			return g
		}
	}
	return nil
}

// home is HomeOf with a new group if there is none. m isn't published yet.
func (m *Map) home(node string) *Group {
	if g := m.HomeOf(node); g != nil {
		return g
	}
	return m.found(node)
}

// found adds a group that a node is to lead. m isn't published yet.
func (m *Map) found(node string) *Group {
	for id := range m.Groups {
		m.Last = max(m.Last, id)
	}
	m.Last++
	g := &Group{ID: m.Last, Preferred: node}
	m.Groups[g.ID] = g
	// All of them begin at once with nothing, so that the first write is on a majority of them.
	g.Members = placer{Map: m}.wanted(g, Replicas)
	for _, id := range m.NodeIDs() { // two of three serve, and with the third one back any of them can be lost
		if n := m.Nodes[id]; len(g.Members) == Replicas-1 && m.Level.Has(rules.FoundsWithAway) && n.Failed && !n.Witness && !n.Leaving {
			g.Members = append(g.Members, id)
		}
	}
	g.Initial = slices.Clone(g.Members)
	for _, id := range g.Members {
		if m.Founded[id] == "" {
			m.Founded[id] = m.Nodes[id].PeerAddr()
		}
	}
	return g
}

// without returns ranges without the slots of others.
func without(ranges, others []Range) []Range {
	var in [hashslot.Count]bool
	for _, r := range ranges {
		for s := r.First; s <= r.Last; s++ {
			in[s] = true
		}
	}
	for _, r := range others {
		for s := r.First; s <= r.Last; s++ {
			in[s] = false
		}
	}
	return RangesWhere(func(slot int) bool { return in[slot] })
}

// RangesWhere returns the slots for which something is so.
func RangesWhere(so func(slot int) bool) (out []Range) {
	for s := 0; s < hashslot.Count; s++ {
		if !so(s) {
			continue
		}
		first := s
		for s+1 < hashslot.Count && so(s+1) {
			s++
		}
		out = append(out, Range{first, s})
	}
	return out
}

// Count returns how many slots ranges have.
func Count(ranges []Range) (n int) {
	for _, r := range ranges {
		n += r.Len()
	}
	return n
}
