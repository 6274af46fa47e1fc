package store

import (
	"math"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
)

// copies is how often what a client has sent is in memory while it becomes part of the state: in the entry, in what the library and
// its caches keep of that, and as the value.
const copies = 3

// affords finds out whether the process has room for the steps of a unit. One that there is none for gets an error instead of
// a place in the log: there nobody could refuse it any more, on no replica. release must be called when the unit is done.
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
	return func() { headroom.Give(promised) }
}

// needs returns how many bytes a step needs.
func (s *shardState) needs(op *fsm.Op) (n int64) {
	if op.Writes() {
		n = copies * int64(opBytes(op))
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.unusable != nil {
		return n
	}
	n += s.machine.Needs(op)
	for i := range op.Tx {
		n += s.machine.Needs(&op.Tx[i])
	}
	return n
}

// requestBytes returns how many bytes requests have.
func requestBytes(reqs []*request) (n int64) {
	for _, q := range reqs {
		n += q.bytes
	}
	return n
}

// scriptMemory returns how much memory a script in the next entry may allocate at the most. What it has no more use for counts, too, and
// the collector needs as much again.
func scriptMemory() int64 {
	const least = 64 << 20
	if !headroom.Limited() {
		return math.MaxInt64
	}
	return max(headroom.Left()/4, least)
}
