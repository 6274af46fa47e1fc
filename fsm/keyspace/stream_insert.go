package keyspace

import (
	"bytes"
	"slices"
)

// StreamItem is an entry outside of its stream.
type StreamItem struct {
	ID    StreamID
	Pairs [][]byte // fields and values by turns
}

// Insert puts in entries that aren't above LastID, which no command can: another region has added them meanwhile. They are in order, fit, and take the place of
// those with the same IDs. Each node that gets some is written anew.
func (s *Stream) Insert(items []StreamItem, lim *Limits) {
	for len(items) > 0 {
		p, end, before := s.nodeOf(items[0].ID, s.nodes.first()), MaxStreamID, s.length
		var old []StreamItem
		if n := s.nodes.at(p); n != nil {
			if next := s.nodes.at(s.nodes.after(p)); next != nil {
				end, _ = next.id.Prev() // it is above another node's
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

// putNodes gives entries nodes of their own, of about the same length: else each insertion into a full one would split off one entry.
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

// Bare returns the stream without its entries, to be read while this one doesn't change.
func (s *Stream) Bare() *Stream {
	return &Stream{last: s.last, maxDeleted: s.maxDeleted, added: s.added, groups: s.groups, producers: s.producers}
}
