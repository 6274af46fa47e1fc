package keyspace

import "math"

// StreamReferences says what happens to consumer groups that refer to an entry which is to be deleted. A group refers to what it has
// pending, and to what it is still to read.
type StreamReferences uint8

// The choices.
const (
	KeepReferences   StreamReferences = iota // what is pending stays so
	DeleteReferences                         // the entry is no longer pending
	OnlyAcknowledged                         // the entry stays if a group refers to it
)

// Referred reports whether a group has id pending, or is still to read the entry.
func (s *Stream) Referred(id StreamID) bool {
	pending, unread := s.referred(id)
	return pending || unread && s.Has(id)
}

// referred reports whether id is pending in a group, and whether one is still to read it if there is such an entry.
func (s *Stream) referred(id StreamID) (pending, unread bool) {
	for _, g := range s.groups {
		pending = pending || g.pel.find(id) != nil
		unread = unread || g.LastID.Less(id)
	}
	return pending, unread
}

// DeleteReferences makes id no longer pending, and returns the groups in which it was.
func (s *Stream) DeleteReferences(id StreamID) (were []*StreamGroup) {
	for i := range s.groups {
		if s.groups[i].pel.find(id) == nil {
			continue
		}
		g := s.ownGroup(i)
		g.Ack(id)
		were = append(were, g)
	}
	return were
}

// TrimReferred is Trim that looks at what groups refer to, and calls gone for each entry that it removes. With OnlyAcknowledged it
// leaves out what a group refers to and goes on behind it, so the stream may stay longer. An approximate trimming removes single
// entries, too: who asks for more than whole nodes has them looked at one by one anyway.
func (s *Stream) TrimReferred(t StreamTrim, gone func(id StreamID)) (removed int64) {
	maxLen := int(min(t.MaxLen, math.MaxInt))
	for from, more := (StreamID{}), true; more; {
		p := s.nodes.seek(from)
		n := s.nodes.at(p)
		if n == nil || !t.ByID && s.length <= maxLen {
			break
		}
		count := intAt(n.v.lp, n.v.lp.First())
		if t.Limit != 0 && removed+count > t.Limit {
			break
		}
		more = s.length-int(count) >= maxLen
		if t.ByID {
			last, ok := lastOfNode(n.v.lp, n.id)
			more = ok && last.Less(t.MinID)
		}
		if more {
			from, more = n.id.Next()
		}
		ids := s.removable(n, &t, maxLen)
		if t.Searched != nil {
			t.Searched(count * int64(max(len(s.groups), 1)))
		}
		s.removeIn(p, ids, int(count))
		removed += int64(len(ids))
		for _, id := range ids {
			if gone(id); t.Gone != nil {
				t.Gone(id)
			}
		}
	}
	s.settleFirst(removed > 0)
	return removed
}

// removable returns the entries of a node that a trimming removes.
func (s *Stream) removable(n *idItem[streamNode], t *StreamTrim, maxLen int) (ids []StreamID) {
	h := newStreamHeader(n.v.lp)
	for at := h.entries(n.v.lp); at >= 0; {
		e, last := readStreamEntry(n.v.lp, &h, n.id, at)
		at = n.v.lp.Next(last)
		if e.dead {
			continue
		}
		if t.ByID && !e.ID.Less(t.MinID) || !t.ByID && s.length-len(ids) <= maxLen {
			break
		}
		if t.References == OnlyAcknowledged {
			if pending, unread := s.referred(e.ID); pending || unread {
				continue
			}
		}
		ids = append(ids, e.ID)
	}
	return ids
}

// removeIn removes entries, which are in their order, of a node that has count of them.
func (s *Stream) removeIn(p idPos, ids []StreamID, count int) {
	if len(ids) == 0 {
		return
	}
	s.length -= len(ids)
	if len(ids) == count {
		n := s.nodes.at(p)
		s.bytes -= len(n.v.lp)
		s.nodes.delete(n.id)
		return
	}
	n := s.ownNode(p)
	before, h := len(n.v.lp), newStreamHeader(n.v.lp)
	left := ids
	for at := h.entries(n.v.lp); at >= 0 && len(left) > 0; {
		e, last := readStreamEntry(n.v.lp, &h, n.id, at)
		next := n.v.lp.Next(last)
		if !e.dead && e.ID == left[0] {
			size := len(n.v.lp)
			n.v.lp = killEntry(n.v.lp, at)
			if next >= 0 {
				next += len(n.v.lp) - size
			}
			left = left[1:]
		}
		at = next
	}
	n.v.lp = countDeleted(n.v.lp, int64(len(ids)))
	s.bytes += len(n.v.lp) - before
}
