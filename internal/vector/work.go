package vector

// Changing the HNSW search graph is slow, so Add and Remove only mark vectors as pending or
// removed. This file updates the graph in the background. It links pending vectors, turns removed
// ones into tombstones, and advances the sweep that unlinks those (sweep.go).

// sweptPerLink is the number of nodes that a running sweep visits for each vector that is linked.
// It bounds the tombstones that accumulate during a sweep. Giving the sweep strict priority would
// leave new vectors pending for as long as it takes to visit the whole graph.
const sweptPerLink = 16

// Work performs one step of background work, at most about as long as linking one vector, and
// returns false if there was none. Call it after Add and Remove until it returns false. Without a
// graph, its only job is to return the pages of removed vectors to the system.
func (x *Index) Work() bool {
	if !x.enter() {
		return false
	}
	defer x.leave()
	return x.graph != nil && x.maintainGraph() || x.trim()
}

func (x *Index) maintainGraph() bool {
	if x.processRemoval() {
		return true
	}
	x.graph.ensureEntry()
	if x.sweepQuota > 0 && x.graph.sweepStep(x.retire) {
		x.sweepQuota--
		return true
	}
	x.sweepQuota = sweptPerLink
	return x.linkPending() || x.graph.sweepStep(x.retire)
}

// processRemoval applies one removal to the graph and reports whether there was one.
func (x *Index) processRemoval() bool {
	x.mu.Lock()
	id := x.removed.pop(x.store)
	x.mu.Unlock()
	if id == none {
		return false
	}
	x.graph.remove(id, x.retire)
	return true
}

// linkPending links one pending vector and reports whether there was one. It cycles through the
// IDs, so reused low IDs cannot starve the others.
func (x *Index) linkPending() bool {
	if x.Pending() == 0 {
		return false
	}
	id := x.store.next(pending, x.linkCursor)
	if id == none {
		id = x.store.next(pending, 0)
	}
	if id != none && x.claim(id) {
		x.linkCursor = id + 1
		x.graph.insert(id)
		x.clearPending(id)
	}
	return true
}

// claim reserves a pending slot for the worker. It fails if the vector has been removed.
func (x *Index) claim(id ID) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.store.is(pending, id) {
		return false
	}
	x.store.node(id).claimed = true
	return true
}

// clearPending must only be called once searches can reach id through the graph.
func (x *Index) clearPending(id ID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.clearPendingLocked(id)
}
