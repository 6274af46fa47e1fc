package keyspace

import (
	"bytes"
	"slices"
)

// StreamItem is an entry outside of its stream.
type StreamItem struct {
	ID    StreamID
	Pairs [][]byte // Alternating fields and values.
}

// Insert adds entries at or below LastID, which XADD cannot do. It serves entries that another
// region added concurrently. The items must be sorted and satisfy Fits. They replace entries with
// the same IDs. Every affected listpack node is rebuilt.
func (s *Stream) Insert(items []StreamItem, lim *Limits) {
	for len(items) > 0 {
		p, end, before := s.nodeOf(items[0].ID, s.nodes.first()), MaxStreamID, s.length
		var old []StreamItem
		if n := s.nodes.at(p); n != nil {
			if next := s.nodes.at(s.nodes.after(p)); next != nil {
				end, _ = next.id.Prev() // Cannot underflow, because a node precedes it.
			}
			old = s.items(n.id, end)
			s.bytes, s.length = s.bytes-len(n.v.lp), s.length-int(newStreamHeader(n.v.lp).count)
			s.nodes.delete(n.id)
		}
		n := slices.IndexFunc(items, func(item StreamItem) bool { return end.Less(item.ID) })
		if n < 0 {
			n = len(items)
		}
		all := slices.Concat(items[:n], old)
		slices.SortStableFunc(all, func(a, b StreamItem) int { return a.ID.Compare(b.ID) })
		s.putNodes(slices.CompactFunc(all, func(a, b StreamItem) bool { return a.ID == b.ID }), *lim)
		s.added, items = s.added+uint64(max(s.length-before, 0)), items[n:]
	}
	s.settleFirst(true)
}

// items returns copies of the entries from start to end.
func (s *Stream) items(start, end StreamID) (all []StreamItem) {
	s.Walk(start, end, false, func(e *StreamEntry) bool {
		item := StreamItem{e.ID, make([][]byte, 0, 2*e.Fields)}
		e.Each(func(field, value []byte) { item.Pairs = append(item.Pairs, bytes.Clone(field), bytes.Clone(value)) })
		all = append(all, item)
		return true
	})
	return all
}

// putNodes stores items in new nodes of about equal length. If it filled the nodes instead, every
// later insertion would split off a single entry.
func (s *Stream) putNodes(items []StreamItem, lim Limits) {
	fill := func() (made Stream) {
		for _, item := range items {
			made.Add(item.ID, item.Pairs, &lim)
		}
		return made
	}
	made := fill()
	if n := made.Nodes(); n > 1 {
		lim.StreamNodeMaxEntries = (len(items) + n - 1) / n
		made = fill()
	}
	made.EachNode(func(id StreamID, lp []byte) { s.nodes.put(id, s.newNode(lp)) })
	s.bytes, s.length = s.bytes+made.bytes, s.length+made.length
}

// Bare returns a read-only view of the stream without its entries, valid until s changes.
func (s *Stream) Bare() *Stream {
	return &Stream{last: s.last, maxDeleted: s.maxDeleted, added: s.added, groups: s.groups, producers: s.producers}
}
