package sortcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file estimates the memory that SORT will allocate for its copy of the elements and for the
// result of STORE. That can far exceed the size of the arguments, and a replica cannot refuse a
// committed command for lack of memory, so the estimate is checked before the command runs.

// sortBytes implements call.Command.Allocates. A reply has its own check, so it does not count.
func sortBytes(c *call.ReadCall, _ *call.Command) int64 {
	// An element has an entry in two lists of the sortBuffer, and an integer is longer as text.
	const elementBytes, weightBytes = 32, 48
	e := c.Peek(c.Args[1])
	q, ok := parseSortQuery(c, false)
	length := call.Elements(e)
	if !ok || length == 0 {
		return 0
	}
	first, end := q.span(length)
	average, from, to := e.MemUsage()/length+1, 0, length
	if q.unsorted && e.Kind() != keyspace.KindSet && end-first < largeSortElements {
		if from, to = first, end; q.desc {
			from, to = length-end, length-first
		}
	}
	each := elementBytes + 2*average // The buffer is copied as it grows.
	if q.by != nil && q.alpha {
		each += weightBytes
	}
	bytes := int64(to-from) * int64(each)
	switch {
	case q.store == nil || first == end:
		return bytes
	case len(q.gets) == 0:
		return bytes + int64(end-first)*int64(average)
	}
	total, largest := sorter{ReadCall: c}.fetchedBytes(&q, e, from, to)
	return bytes + min(total, int64(end-first)*largest)
}

// fetchedBytes returns the size of the GET results for a range of elements, and the most for one.
func (c sorter) fetchedBytes(q *sortQuery, e *keyspace.Entry, from, to int) (total, largest int64) {
	var s sortBuffer
	visit := func(element []byte) bool {
		var size int64
		for i := range q.gets {
			value, _ := c.lookUpWith(c.Peek, &q.gets[i], element, &s)
			size += int64(len(value) + call.EmptyBulk)
		}
		total, largest = total+size, max(largest, size)
		return total <= int64(c.Limits().ProtoMaxBulkLen) // SORT refuses a larger result.
	}
	switch e.Kind() {
	case keyspace.KindList:
		e.List().Range(from, to-1, visit)
	case keyspace.KindSet:
		e.Set().Each(visit)
	default:
		e.ZSet().Range(from, to, false, func(member []byte, _ float64) bool { return visit(member) })
	}
	return total, largest
}
