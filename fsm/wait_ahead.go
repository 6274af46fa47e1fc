package fsm

import "container/list"

// This file serves blocked clients in the same log entry as the push that unblocks them. Normally,
// an entry ends after such a push, and the next begins with the waiter's command. That costs one
// Raft round per push, or seconds for thousands of clients in BLPOP. Where possible, the proposer
// therefore puts the waiters' commands directly after the push, where Redis runs them.
//
// It must predict the result before the entry runs. It can if the key is missing beforehand, the
// push certainly adds all its elements, and each of the first waiters only takes one element. All
// other cases use the normal path.
//
// The alternative was an operation with which every replica serves the waiters that the entry
// lists. That needs no prediction, but a new entry format and a second path for blocking commands.

// ClaimAhead claims the waiters that op will serve, which marks them as being served so that they
// are not chosen twice. It returns their batches, which must directly follow op in the entry. It
// returns false if they cannot be predicted or exceed limit. The entry must then end after op.
//
// The proposer must call it, in order, for each write with Command.Adds to a key that has waiters.
// The read lock suffices.
func (wt *WaitingClients) ClaimAhead(op *Op, now int64, limit int) (units []*Unit, ok bool) {
	added := op.Cmd.Adds(op.Args)
	if added.Frees != nil && limit > 0 {
		return wt.waiters.claimSuccessor(watchedKey{op.DB, string(added.Frees[0])})
	}
	if added.Count == 0 {
		return nil, false
	}
	s := wt.waiters
	s.mu.Lock()
	defer s.mu.Unlock()
	k := watchedKey{op.DB, string(op.Args[1])}
	queue := s.keys[k]
	if queue == nil {
		return nil, true
	}
	// A key also counts as missing if waiters earlier in this entry take all of its elements.
	if !s.emptied[k] && wt.valueAt(k, now) != nil {
		return nil, false
	}
	first := queue.Front()
	// Continue after the waiters that an earlier push of this entry serves.
	if last := s.ahead[k]; last != nil {
		first = last.Next()
	}
	var served []*list.Element
	for el := first; el != nil && len(served) < added.Count; el = el.Next() {
		switch w := el.Value.(*Waiter); {
		// The result is not predictable if the wait can end with an error (Gone), or the command
		// runs elsewhere (turn; see wait_remote.go).
		case w.wait.Gone != nil, w.turn != nil:
			return nil, false
		case w.state != stateWaiting || w.wait.Kind != added.Kind:
		case !w.wait.One || len(served) == limit:
			return nil, false
		default:
			served = append(served, el)
		}
	}
	for _, el := range served {
		units = append(units, s.serve(el.Value.(*Waiter), k))
		if s.ahead == nil {
			s.ahead = map[watchedKey]*list.Element{}
		}
		s.ahead[k] = el
	}
	s.update()
	return units, true
}

// claimSuccessor is ClaimAhead for the release of a lease (a lock with a TTL), whose waiters wait
// for its key to be deleted. It claims the first of them. A wrong prediction is harmless: if the
// release fails, that waiter finds the key still there, and keeps its place in the queue.
func (s *Waiters) claimSuccessor(k watchedKey) (units []*Unit, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	queue := s.keys[k]
	if queue == nil {
		return nil, false
	}
	w := queue.Front().Value.(*Waiter)
	if !w.wait.Absent || w.state != stateWaiting {
		return nil, false
	}
	defer s.update()
	return []*Unit{s.serve(w, k)}, true
}
