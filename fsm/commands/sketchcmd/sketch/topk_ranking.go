package sketch

import (
	"cmp"
	"encoding/binary"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quorate/quorate/fsm/commands/sketchcmd/paged"
)

// This file keeps the list of a Top-K sketch's k most frequent items (TOPK.LIST). It is a min-heap,
// so that a new item can replace the least frequent one. Clones of a sketch share the list.
//
// The first write after a clone copies the whole heap and its index, but not the items. A
// persistent tree would avoid that, but it would slow down every write, and k is usually small.

const (
	rankingCost = 256 // Bytes of a ranking and its smallest index.
	rankedCost  = 24  // Bytes of an element of the heap.
	indexCost   = 48  // Bytes of an element of the index.
	rankedBytes = 8   // A stored count and length.
)

// Ranked is an item with its estimated count.
type Ranked struct {
	Item  string
	Count int64
}

// ranking holds the k most frequent items. As a Section, it is the count and length of each element
// of the heap, followed by all the items.
type ranking struct {
	heap   []Ranked       // A min-heap of k elements. Unused ones have a count of zero.
	index  map[string]int // The position of each item in heap.
	bytes  int64          // The total length of the items.
	shared atomic.Bool    // Several sketches may use the ranking, so it is immutable.
}

func newRanking(k int64) *ranking { return &ranking{heap: make([]Ranked, k), index: map[string]int{}} }

func (r *ranking) writable() *ranking {
	if !r.shared.Load() {
		return r
	}
	return &ranking{heap: slices.Clone(r.heap), index: maps.Clone(r.index), bytes: r.bytes}
}

func (r *ranking) memUsage() int64 {
	return rankingCost + int64(len(r.heap))*rankedCost + int64(len(r.index))*indexCost + r.bytes
}

// offer lists an item whose count is at least the smallest, and returns the element that it
// replaces.
func (r *ranking) offer(item []byte, count int64) (expelled Ranked) {
	if i, ok := r.index[string(item)]; ok {
		r.sink(i, Ranked{r.heap[i].Item, max(count, r.heap[i].Count)})
		return Ranked{}
	}
	if expelled = r.heap[0]; expelled.Count > 0 {
		delete(r.index, expelled.Item)
	}
	r.bytes += int64(len(item) - len(expelled.Item))
	r.sink(0, Ranked{string(item), count})
	return expelled
}

// sink stores e at or below position start. It passes an equal count only in the first step, which
// reproduces the order of ties that the tests and examples of Redis clients expect.
func (r *ranking) sink(start int, e Ranked) {
	i := start
	for child := 2*i + 1; child < len(r.heap); i, child = child, 2*child+1 {
		if child+1 < len(r.heap) && r.heap[child+1].Count < r.heap[child].Count {
			child++
		}
		if count := r.heap[child].Count; count > e.Count || count == e.Count && i != start {
			break
		}
		r.set(i, r.heap[child])
	}
	r.set(i, e)
}

func (r *ranking) set(i int, e Ranked) {
	if r.heap[i] = e; e.Count > 0 {
		r.index[e.Item] = i
	}
}

func (r *ranking) sorted() []Ranked {
	list := slices.DeleteFunc(slices.Clone(r.heap), func(e Ranked) bool { return e.Count == 0 })
	slices.SortStableFunc(list, func(a, b Ranked) int { return cmp.Compare(b.Count, a.Count) })
	return list
}

// Len implements Section.
func (r *ranking) Len() int64 { return int64(len(r.heap))*rankedBytes + r.bytes }

// Parts implements Section.
func (r *ranking) Parts() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		buf := make([]byte, 256)
		for _, e := range r.heap {
			if !yield(binary.LittleEndian.AppendUint64(buf[:0], uint64(e.Count)|uint64(len(e.Item))<<32)) {
				return
			}
		}
		for _, e := range r.heap {
			for i := 0; i < len(e.Item); i += len(buf) {
				if !yield(buf[:copy(buf, e.Item[i:])]) {
					return
				}
			}
		}
	}
}

// openRanking returns nil if the section is invalid.
func openRanking(k int64, section *paged.Array) *ranking {
	if section.Len() < k*rankedBytes {
		return nil
	}
	r := newRanking(k)
	for i := range k {
		count, size := int64(section.Uint32(2*i)), int64(section.Uint32(2*i+1))
		if r.Len()+size > section.Len() || count == 0 && size > 0 || count < r.heap[(i-1)/2].Count {
			return nil
		}
		item := readString(section, r.Len(), size)
		if _, repeated := r.index[item]; repeated && count > 0 {
			return nil
		}
		r.set(int(i), Ranked{item, count})
		r.bytes += size
	}
	if r.Len() != section.Len() {
		return nil
	}
	return r
}

func readString(a *paged.Array, offset, size int64) string {
	var s strings.Builder
	s.Grow(int(size))
	for s.Len() < int(size) {
		part := a.View(offset + int64(s.Len()))
		s.Write(part[:min(len(part), int(size)-s.Len())])
	}
	return s.String()
}
