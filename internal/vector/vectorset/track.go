package vectorset

import (
	"runtime"
	"sync/atomic"
)

// This file connects a vector set (VADD, VSIM) to the HNSW graph that speeds up its searches.
// Linking a vector into a graph is slow, so a write only makes the set's current version the
// graph's target, and a background worker catches up. Clones of a set, such as those for snapshots
// and rollback, share its graph, which can follow only one of them.

const (
	// MinGraphLen is the size from which a set gets a graph. Below it, a scan is about as fast.
	MinGraphLen = 1024
	// maxShrinkage is the factor by which a set may shrink before its graph is replaced. A graph
	// keeps the node records of its largest size.
	maxShrinkage = 8
)

// A Key identifies a stored set. It affects only which clone a graph follows, and Congested.
type Key struct {
	DB   int
	Name string
}

// A handle is how sets refer to a graph. Workers never hold one, so it becomes unreachable with the
// last set even while the graph is busy.
type handle struct{ *graph }

// Track announces that s is the current value of key. Call it after writes and before searches. It
// takes constant time, and affects only the speed and the approximation of Search.
func (s *Set) Track(key Key) {
	old := s.handle.Load()
	if old != nil && old.follow(s, key) {
		return
	}
	if s.Len() < MinGraphLen {
		s.handle.Store(nil)
		return
	}
	if h := (&handle{newGraph(s)}); s.handle.CompareAndSwap(old, h) {
		runtime.AddCleanup(h, func(abandoned *atomic.Bool) { abandoned.Store(true) }, h.abandoned)
		h.follow(s, key)
		register(h.graph)
	}
}

// follow makes s the graph's target, or returns false if s needs another graph. The same set under
// a new key was renamed, and a clone under the same key was rolled back to. A clone under a new key
// is a copy, and the graph would alternate between the two if they shared it.
func (g *graph) follow(s *Set, key Key) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if s.id != g.owner && key != g.key || s.Len() < g.peakLen/maxShrinkage {
		return false
	}
	g.owner, g.key, g.peakLen = s.id, key, max(g.peakLen, s.Len())
	if g.target.Swap(s.root) != s.root && !g.scheduled {
		g.scheduled = true
		workers.enqueue(g)
	}
	return true
}

// Pending estimates how many elements have yet to be linked.
func (s *Set) Pending() int {
	if h := s.handle.Load(); h != nil {
		return h.backlog()
	}
	return 0
}
