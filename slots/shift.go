package slots

import (
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file transfers the ownership of slots. A slot has at most one owner at each index of the
// control group's log, and a shard serves a slot only while its own log records the ownership. A
// transfer has four steps:
//
//  1. The source shard seals the slots in its log. From that entry on, it refuses commands for
//     them, whichever replica leads it (fsm/sealed.go).
//  2. The target shard confirms that its log has all of their keys, and none from another attempt.
//  3. The source asks the control group to record the new owner (Shift).
//  4. The target takes over the slots in its log, immediately or when its leader sees the map.
//
// If the transfer is interrupted between steps 1 and 3, no shard serves the slots, and a Shift may
// still be in flight. The source's next leader therefore first increments Group.Guard, which fences
// off all earlier Shifts, and then takes the owner from that version of the map or a later one.
// Recording the seal in the map instead would cost another entry for each transfer.

// Shift is a slot migration step: a change that transfers slots to another shard, or unassigns
// them.
type Shift struct {
	Slots []Range `json:"slots"`
	From  uint32  `json:"from"`
	Guard uint64  `json:"guard"`          // must equal Group.Guard of the source
	To    uint32  `json:"to"`             // 0 unassigns the slots
	Move  string  `json:"move,omitempty"` // ID of the migration that it belongs to, if any
	Keys  int64   `json:"keys,omitempty"` // number of keys moved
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
	case from.Guard != s.Guard:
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

// check validates ranges, and returns a SlotError for the first slot whose owner does not satisfy
// right.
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

// SlotError describes why a slot prevents a change.
type SlotError struct {
	Slot    int
	Problem string
}

// Error implements error.
func (e *SlotError) Error() string { return fmt.Sprintf("slot %d %s", e.Slot, e.Problem) }

// set assigns slots to a shard. It modifies m, which must be a copy that no reader has seen yet
// (unpublished).
func (m *Map) set(ranges []Range, group uint32) {
	for _, r := range ranges {
		for s := r.First; s <= r.Last; s++ {
			m.Slots[s] = group
		}
	}
}

// assign gives unassigned slots to a node's shard.
func (m *Map) assign(node string, ranges []Range) (*Map, error) {
	next := m.Clone()
	next.Epoch++
	if err := next.give(node, ranges); err != nil {
		return nil, err
	}
	return next, nil
}

// give is like assign, but modifies m, which must be unpublished.
func (m *Map) give(node string, ranges []Range) error {
	if m.Nodes[node] == nil {
		return fmt.Errorf("no node %s", node)
	}
	if len(ranges) == 0 { // Create the shard for slots that arrive later.
		m.ensureShard(node)
		return nil
	}
	if err := m.check(ranges, func(group uint32) bool { return group == 0 }, "is already busy"); err != nil {
		return err
	}
	m.set(ranges, m.ensureShard(node).ID)
	m.Claimed = true
	return nil
}

// HomeOf returns the lowest-numbered shard that node should lead (as its preferred primary), or
// nil. Redis would call it the shard of that master.
func (m *Map) HomeOf(node string) *Group {
	for _, id := range m.GroupIDs() {
		if g := m.Groups[id]; g.Preferred == node {
			return g
		}
	}
	return nil
}

// ensureShard is like HomeOf, but creates a shard if there is none. m must be unpublished.
func (m *Map) ensureShard(node string) *Group {
	if g := m.HomeOf(node); g != nil {
		return g
	}
	return m.createShard(node)
}

// createShard adds an empty shard with node as its preferred primary. m must be unpublished.
func (m *Map) createShard(node string) *Group {
	for id := range m.Groups {
		m.Last = max(m.Last, id)
	}
	m.Last++
	g := &Group{ID: m.Last, Preferred: node}
	m.Groups[g.ID] = g
	// All members bootstrap the shard together, so that even the first write reaches a majority.
	g.Members = placer{Map: m}.wanted(g, Replicas)
	// If only two nodes are available, make a failed node the third member. The two are a majority
	// without it, and the shard tolerates a failure as soon as the third returns.
	for _, id := range m.NodeIDs() {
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

// RangesWhere returns the slots that satisfy match, as sorted, maximal ranges.
func RangesWhere(match func(slot int) bool) (out []Range) {
	for s := 0; s < hashslot.Count; s++ {
		if !match(s) {
			continue
		}
		first := s
		for s+1 < hashslot.Count && match(s+1) {
			s++
		}
		out = append(out, Range{first, s})
	}
	return out
}

// Count returns the number of slots in ranges.
func Count(ranges []Range) (n int) {
	for _, r := range ranges {
		n += r.Len()
	}
	return n
}
