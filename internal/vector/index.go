package vector

import (
	"bytes"
	"runtime"
	"sync"
	"sync/atomic"
)

// This file adds and removes the vectors of a nearest-neighbour index. Linking a vector into the
// HNSW graph takes about a millisecond, so the single writer only stores it and marks it as
// pending. A background worker links it later, and searches scan it until then. A slot is the
// storage for one vector, not a hash slot. Once the worker has claimed a slot, only the worker may
// retire it. A retired slot is reused after the searches that might see it have ended (reclaim.go).

// Index is a set of vectors with an optional HNSW graph. The package comment describes which
// goroutine may call which method. Create an Index with New.
type Index struct {
	// Fixed after construction.
	store          *store
	graph          *graph // nil without Params.Graph
	bytesPerVector int64
	cleanup        runtime.Cleanup

	// Owned by the worker.
	linkCursor ID  // where the search for a pending vector continues
	sweepQuota int // nodes to sweep before the next vector is linked

	// Changed under mu, read without it.
	closed       atomic.Bool
	liveCount    atomic.Int64
	pendingCount atomic.Int64

	mu      sync.Mutex
	calls   int   // running calls that need the memory
	removed queue // claimed slots whose removal the worker has not seen yet
	reclaimer

	// pagesMu also guards the segments' page counts. It is held across system calls, and never
	// together with mu.
	pagesMu sync.Mutex
	trimmed queue // free slots that have released their pages
}

// New returns an empty index.
func New(p Params) *Index {
	s := &store{space: newSpace(p), vectorBytes: p.blobBytes(), memory: new(memory)}
	x := &Index{store: s}
	if p.Shared {
		s.blank = make([]byte, s.vectorBytes)
	}
	if p.Graph {
		s.bottomLinks = 2 * p.M
		x.graph = &graph{store: s, byHash: map[uint64]ID{}}
		x.bytesPerVector = heapBytesPerNode(p.M)
	}
	x.bytesPerVector += int64(s.vectorBytes + s.recordBytes())
	x.cleanup = runtime.AddCleanup(x, (*memory).release, s.memory)
	return x
}

// Add stores blob, which must have passed Params.Check. Searches find it immediately.
// After Close, Add does nothing and returns 0.
func (x *Index) Add(blob []byte) ID {
	if x.closed.Load() {
		return 0
	}
	s, id := x.store, x.allocate()
	s.setBlob(id, blob)
	*s.node(id) = node{norm: s.newPoint(s.blob(id)).norm}

	x.mu.Lock()
	defer x.mu.Unlock()
	s.mark(live, id)
	x.liveCount.Add(1)
	if x.graph != nil {
		s.mark(pending, id)
		x.pendingCount.Add(1)
	}
	return id
}

// Remove deletes a vector. It ignores an ID that is not in use.
func (x *Index) Remove(id ID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.contains(id) {
		return
	}
	x.store.unmark(live, id)
	x.liveCount.Add(-1)
	x.clearPendingLocked(id)
	if x.store.node(id).claimed {
		x.removed.push(x.store, id)
	} else {
		x.retired[x.epoch].push(x.store, id)
	}
}

// Equal reports whether id holds exactly the bytes of blob.
func (x *Index) Equal(id ID, blob []byte) bool {
	defer runtime.KeepAlive(x)
	return x.contains(id) && bytes.Equal(x.store.blob(id), blob)
}

// Len returns the number of vectors. Any goroutine may call it.
func (x *Index) Len() int { return int(x.liveCount.Load()) }

// Pending returns the number of vectors that wait to be linked. Any goroutine may call it.
func (x *Index) Pending() int { return int(x.pendingCount.Load()) }

// MemUsage returns the bytes needed for the live vectors and their links. It depends only on Params
// and Len, not on the worker's progress. Any goroutine may call it.
func (x *Index) MemUsage() int64 { return x.liveCount.Load() * x.bytesPerVector }

// Changes returns a counter that grows whenever the graph changes. Any goroutine may call it.
func (x *Index) Changes() uint64 {
	if x.graph == nil {
		return 0
	}
	return x.graph.changes.Load()
}

// Close empties the index permanently. It does not wait: the memory is released after the running
// calls have ended.
func (x *Index) Close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.closed.Swap(true) {
		x.liveCount.Store(0)
		x.pendingCount.Store(0)
		x.releaseIfUnusedLocked()
	}
}

func (x *Index) contains(id ID) bool {
	return !x.closed.Load() && uint32(id) < x.store.slots.Load() && x.store.is(live, id)
}

func (x *Index) clearPendingLocked(id ID) {
	if !x.closed.Load() && x.store.is(pending, id) {
		x.store.unmark(pending, id)
		x.pendingCount.Add(-1)
	}
}

// enter keeps the memory mapped until leave is called. It returns false if the index is closed.
func (x *Index) enter() bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed.Load() {
		return false
	}
	x.calls++
	return true
}

func (x *Index) leave() {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.calls--
	x.releaseIfUnusedLocked()
}

func (x *Index) releaseIfUnusedLocked() {
	if !x.closed.Load() || x.calls > 0 {
		return
	}
	x.cleanup.Stop()
	clear(x.store.segments[:])
	if m := x.store.memory; len(m.mappings) > 0 {
		// Unmapping gigabytes is too slow for the caller. The goroutine owns m, cannot fail, and
		// ends when the system has the memory back.
		go m.release()
	}
}
