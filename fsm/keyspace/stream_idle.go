package keyspace

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
)

// Pending entries lie in the order of their IDs. To find those that have waited longest all are looked at, unless it is known that none
// has waited long enough: each group keeps a time before which none was delivered. An index by time would make every delivery dearer
// for the sake of consumers that ask for idle entries, who find none most of the time.

// idleEntry is a pending entry that may be the answer of Idle.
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

// Idle returns the pending entries of a group that are still in the stream and were delivered by the time until (Unix ms), the earliest
// first: up to count, 0 for all. The caller delivers them at the time now.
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

// Earliest returns a time before which no pending entry was delivered that is still in the stream; the largest there is if nothing is
// pending. Most of the time it is a good guess.
func (g *StreamGroup) Earliest() int64 {
	if g.pel.len() == 0 {
		return math.MaxInt64
	}
	return g.earliest
}

// Backdate says that a pending entry counts as delivered at a time that is past.
func (g *StreamGroup) Backdate(time int64) { g.earliest = min(g.earliest, time) }
