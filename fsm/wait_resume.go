package fsm

// This file lets a client keep its place in the queue for a lease, which is a lock that expires
// unless its holder renews it.
//
// An open connection does not prove that a client is alive, and each dead waiter that is granted a
// lease keeps it for a full TTL. With LEASE ACQUIRE ... WAIT ... RESUME, a client waits for less
// than a TTL, and replaces that wait before it times out. The waits of dead clients then all time
// out during one grant, while live clients keep their order.
//
// The alternative is a short first grant that the waiter must confirm, which needs no overlapping
// commands. However, the delay would still grow with the number of dead waiters. Short leases also
// make the whole shard write more of the entries that record the passing of time for leases.

// resumeLocked gives a new waiter the position of the earlier one with the same Wait.Resume, and
// ends that one. If that one is being served, the new one ends instead, so that the client is not
// granted the lease twice. The cost is linear in the length of the queue.
func (s *Waiters) resumeLocked(w *Waiter) {
	queue, own := s.keys[w.keys[0]], w.elems[0]
	for e := queue.Front(); e != own; e = e.Next() {
		earlier := e.Value.(*Waiter)
		if earlier.wait.Resume != w.wait.Resume {
			continue
		}
		if earlier.state == stateServing {
			s.finish(w, TimedOut, nil)
		} else {
			queue.MoveAfter(own, e)
			s.finish(earlier, TimedOut, nil)
		}
		return
	}
}
