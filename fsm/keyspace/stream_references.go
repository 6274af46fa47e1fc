package keyspace

import "math"

// StreamReferences is the policy for deleting an entry that consumer groups refer to. A group
// refers to its pending entries and to those that it has not read yet.
type StreamReferences uint8

// The deletion policies.
const (
	KeepReferences   StreamReferences = iota // KEEPREF: the ID stays pending.
	DeleteReferences                         // DELREF: the ID is removed from all pending lists.
	OnlyAcknowledged                         // ACKED: the entry stays if a group refers to it.
)

// Referred reports whether any group has id pending or has yet to read that entry.
func (s *Stream) Referred(id StreamID) bool {
	pending, unread := s.referred(id)
	return pending || unread && s.Has(id)
}

// referred reports whether id is pending in any group, and whether it is above any group's last ID.
func (s *Stream) referred(id StreamID) (pending, unread bool) {
	for _, g := range s.groups {
		pending = pending || g.pel.find(id) != nil
		unread = unread || g.LastID.Less(id)
	}
	return pending, unread
}

// DeleteReferences removes id from all pending lists, and returns the groups that had it.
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

// TrimReferred is Trim with a deletion policy. It calls gone for each removed entry. With
// OnlyAcknowledged, it skips referenced entries, so the stream may remain longer than requested.
// Even approximate trimming removes individual entries, because each has to be examined anyway.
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

// removable returns the entries of node n that t removes.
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

// removeIn removes the sorted ids from the node at p, which has count entries.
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
