package fsm

import "container/list"

// Waiters that are served in the entry of the push. An entry that ends behind each push to a key with waiters,
// so that the next can begin with theirs, serves one waiter a round of the log: with thousands in BLPOP and as
// many pushes that is seconds. So the proposer puts the commands of the waiters right behind the push, where Redis runs them.
//
// That has to be known before any of it runs. It is where the push surely adds as many elements as it names, the key
// is missing before, and each of the first waiters takes one element and nothing else. All others go the long way. The other design,
// a step with which every replica serves waiters that the entry names, would foresee nothing; but it
// would be a second place where blocking commands run, and a new form of entries.

// ClaimAhead takes the waiters whom a write of the entry that is being built will serve: their units are to run right
// behind it. False: who they are isn't known, or they are more than limit, and nothing may follow the write in the entry. In an
// entry it is asked about every write to a key with waiters whose command has Adds, in their order. Safe beside reads.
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
	if !s.emptied[k] && wt.valueAt(k, now) != nil {
		return nil, false
	}
	first := queue.Front()
	if last := s.ahead[k]; last != nil {
		first = last.Next()
	}
	var served []*list.Element
	for el := first; el != nil && len(served) < added.Count; el = el.Next() {
		switch w := el.Value.(*Waiter); {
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

// claimSuccessor is ClaimAhead for the release of a lease. If the release fails, the waiter finds the
// key, and keeps its place.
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
