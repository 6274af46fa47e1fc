package keyspace

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
)

// This file finds the pending entries of a consumer group that have been idle longest, for the
// CLAIM option of XREADGROUP. Pending entries are sorted by ID, so that takes a full scan. Each
// group keeps a lower bound on their delivery times, which avoids the scan in the usual case that
// none has been idle long enough. An index by time would slow down every delivery.

// idleEntry is a candidate for the result of Idle.
type idleEntry struct {
	id   StreamID
	time int64
}

func compareIdle(a, b idleEntry) int {
	return cmp.Or(cmp.Compare(a.time, b.time), a.id.Compare(b.id))
}

// idleHeap has the entry that was delivered last on top.
type idleHeap []idleEntry

func (h idleHeap) Len() int           { return len(h) }
func (h idleHeap) Less(i, j int) bool { return compareIdle(h[i], h[j]) > 0 }
func (h idleHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *idleHeap) Push(x any)        { *h = append(*h, x.(idleEntry)) }
func (h *idleHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// Idle returns up to count pending entries (all if count is 0) that are still in the stream and
// were delivered at or before until (Unix ms), oldest first. The caller must redeliver them at now.
func (s *Stream) Idle(g *StreamGroup, until, now, count int64) []StreamID {
	return g.Idle(until, now, count, s.Has)
}

// Idle is like Stream.Idle, for the entries that are deliverable.
func (g *StreamGroup) Idle(until, now, count int64, deliverable func(StreamID) bool) (ids []StreamID) {
	if until < g.earliest {
		return nil
	}
	earliest := now
	var found idleHeap
	for p := g.pel.first(); g.pel.at(p) != nil; p = g.pel.after(p) {
		e := g.pel.at(p)
		one := idleEntry{e.id, e.v.Time}
		full := count > 0 && int64(len(found)) == count
		if one.time > until || full && compareIdle(one, found[0]) > 0 {
			earliest = min(earliest, one.time)
			continue
		}
		if !deliverable(one.id) {
			continue
		}
		heap.Push(&found, one)
		if full {
			earliest = min(earliest, heap.Pop(&found).(idleEntry).time)
		}
	}
	g.earliest = earliest
	slices.SortFunc(found, compareIdle)
	for _, one := range found {
		ids = append(ids, one.id)
	}
	return ids
}

// Earliest returns a lower bound, usually tight, on the delivery times of the pending entries that
// are still in the stream. It returns math.MaxInt64 if nothing is pending.
func (g *StreamGroup) Earliest() int64 {
	if g.pel.len() == 0 {
		return math.MaxInt64
	}
	return g.earliest
}

// Backdate must be called when a pending entry's delivery time is set to a time in the past.
func (g *StreamGroup) Backdate(time int64) { g.earliest = min(g.earliest, time) }
