package sortcmd

import (
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
)

// This file keeps a read-only SORT of a large value from blocking the shard's writes. The value is
// frozen, which gives a view that later writes do not change. Its elements are copied in short
// steps, between which writes can run, and are then sorted without the lock.

// largeSortElements is the size from which a value is sorted without holding the shard's lock.
const largeSortElements = 10000

// replyLarge sorts a large value in steps (see call.ReadCall.InSteps). It returns false if the
// caller must sort at once, for example because the value is small or the query reads other keys.
func (c sorter) replyLarge(q *sortQuery, e *keyspace.Entry) bool {
	if e == nil || q.readsOtherKeys() {
		return false
	}
	length := call.Elements(e)
	first, end := q.span(length)
	if length < largeSortElements || q.unsorted && end-first < largeSortElements {
		return false
	}
	return c.InSteps(e, func(c *call.ReadCall, f *keyspace.Frozen) call.Steps {
		s, part, limit := &sortBuffer{}, &sortBuffer{}, c.Limits().ProtoMaxBulkLen
		gather := func(from int) int { return part.gather(f, from) }
		keep := func() {
			if s.ends == nil {
				s.elements, s.ends = make([]sortElement, 0, length), make([]int, 0, length)
			}
			part.each(s.add)
			part.elements, part.bytes, part.ends = part.elements[:0], part.bytes[:0], part.ends[:0]
		}
		return call.Steps{Gather: gather, Keep: keep, Finish: func() {
			if q.unsorted && f.Kind() != keyspace.KindSet {
				s.load(q, length, &first, &end, func(from, to int) { s.elements = s.elements[from:to] })
			}
			if by := (sorter{c, false}); by.order(q, s, first, end) {
				by.replyElements(q, s, limit)
			}
		}}
	})
}

// readsOtherKeys reports whether a BY or GET pattern refers to other keys.
func (q *sortQuery) readsOtherKeys() bool {
	return q.by != nil && !q.by.self && !q.unsorted || slices.ContainsFunc(q.gets, func(p sortPattern) bool { return !p.self && p.star >= 0 })
}

// gather adds the next batch of elements of a frozen value, in SORT's input order.
func (s *sortBuffer) gather(f *keyspace.Frozen, from int) (next int) {
	const batchSize = 64
	to := min(from+batchSize, f.Len())
	switch f.Kind() {
	case keyspace.KindList:
		node, plain := f.Node(from)
		if plain {
			s.add(node)
			break
		}
		lp := listpack.LP(node)
		for p := lp.First(); p >= 0; p = lp.Next(p) {
			s.add(lp.Get(p, &s.scratch))
		}
	case keyspace.KindSet:
		for i := from; i < to; i++ {
			s.add(f.Member(i))
		}
		return to
	case keyspace.KindZSet:
		var members [batchSize][]byte
		at := to - from
		f.Descend(from, to, func(member []byte, _ float64) {
			at--
			members[at] = member
		})
		for _, member := range members[:to-from] {
			s.add(member)
		}
		return to
	default: // replyLarge accepts no other kind.
	}
	return from + 1
}
