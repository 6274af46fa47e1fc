package vector

// This file decides when the slot (the ID and memory) of a removed vector can be reused. Searches
// hold no lock, so they may still be reading it.
//
// Slots are reclaimed by epochs. A slot that new searches cannot reach is retired, and becomes free
// when all searches that might have seen it have ended. Reusing it at once would overwrite a vector
// during a distance computation, or move a paused search to an unrelated part of the graph.

// A queue is a FIFO of slots, chained through their nodes so that no operation allocates or copies.
// A slot is in at most one queue. The zero value is empty.
type queue struct {
	head, tail ID
	len        int
}

func (q *queue) push(s *store, id ID) { q.takeAll(s, &queue{id, id, 1}) }

// pop returns none if the queue is empty.
func (q *queue) pop(s *store) ID {
	if q.len == 0 {
		return none
	}
	id := q.head
	q.head = s.node(id).queueNext
	q.len--
	return id
}

// takeAll moves the contents of other to the end of q.
func (q *queue) takeAll(s *store, other *queue) {
	if other.len == 0 {
		return
	}
	if q.len == 0 {
		q.head = other.head
	} else {
		s.node(q.tail).queueNext = other.head
	}
	q.tail = other.tail
	q.len += other.len
	other.len = 0
}

// reclaimer tracks unused slots. It is guarded by Index.mu.
type reclaimer struct {
	epoch   int // 0 or 1
	readers [2]int
	retired [2]queue
	free    queue
}

// pin prevents the reuse of every slot that is in use, until unpin is called with the result.
func (x *Index) pin() int {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.readers[x.epoch]++
	return x.epoch
}

func (x *Index) unpin(epoch int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.readers[epoch]--
}

// retire hands a claimed slot back after the worker has made it unreachable.
func (x *Index) retire(id ID) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.retired[x.epoch].push(x.store, id)
}

// advanceLocked frees the retired slots that no search can see.
func (x *Index) advanceLocked() {
	for i := 0; i < 2 && x.readers[1-x.epoch] == 0; i++ {
		x.epoch = 1 - x.epoch
		x.free.takeAll(x.store, &x.retired[x.epoch])
	}
}

// takeFree returns a free slot if there are more than reserve, and otherwise none.
func (x *Index) takeFree(reserve int) ID {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.advanceLocked()
	if x.free.len <= reserve {
		return none
	}
	return x.free.pop(x.store)
}

// allocate returns an unused slot, preferring one whose pages are resident.
func (x *Index) allocate() ID {
	if id := x.takeFree(0); id != none {
		return id
	}
	x.pagesMu.Lock()
	defer x.pagesMu.Unlock()
	id := x.trimmed.pop(x.store)
	if id == none {
		id = x.store.grow()
	}
	x.store.usePagesLocked(id)
	return id
}

// trim releases the pages of one free slot and reports whether it did. It leaves a reserve, so
// that steady churn causes no page faults and allocate rarely needs pagesMu at the same time.
func (x *Index) trim() bool {
	id := x.takeFree(8 + x.Len()/16)
	if id == none {
		return false
	}
	x.pagesMu.Lock()
	defer x.pagesMu.Unlock()
	x.store.releasePagesLocked(id)
	x.trimmed.push(x.store, id)
	return true
}
