package store

import (
	"math"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
)

// copies is how many times a request is in memory while it is applied: in the entry, in the library
// and its caches, and as the stored value.
const copies = 3

// affords reserves process memory for a batch's operations. An operation that does not fit gets an
// error and stays out of the log, because no replica can refuse a logged one. The caller must call
// release when the batch is done.
func (s *shardState) affords(u *fsm.Unit) (release func()) {
	if !headroom.Limited() {
		return func() {}
	}
	promised := int64(0)
	for i := range u.Ops {
		n := s.needs(&u.Ops[i])
		switch {
		case n < headroom.Asking:
		case headroom.Take(n):
			promised += n
		default:
			u.Unaffordable(i)
		}
	}
	s.promised.Add(promised)
	return func() {
		headroom.Give(promised)
		s.promised.Add(-promised)
	}
}

// needs returns how many bytes an operation needs.
func (s *shardState) needs(op *fsm.Op) (n int64) {
	if op.Writes() {
		n = copies * int64(opBytes(op))
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.unusable != nil {
		return n
	}
	demand := s.machine.Demand(op)
	if demand >= headroom.Asking && op.Writes() {
		demand *= primaryNodes() // Each of them may admit as much at this moment.
	}
	return n + demand
}

// requestBytes returns the total size of reqs.
func requestBytes(reqs []*request) (n int64) {
	for _, q := range reqs {
		n += q.bytes
	}
	return n
}

// mayOutgrow reports whether reqs could need more than room bytes, although each of their
// operations is too small for affords to ask.
func mayOutgrow(reqs []*request, room int64) bool {
	for _, q := range reqs {
		room -= int64(len(q.unit.Ops)) * headroom.Asking
	}
	return room < 0
}

// reservableMemory returns how much memory the commands of the next entry may reserve. It is half of
// what is left, because writes during a snapshot may copy all of it.
func reservableMemory() int64 {
	if !headroom.Limited() {
		return math.MaxInt64
	}
	return headroom.Left() / 2
}
