package store

import (
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/ticks"
)

// compactLoop returns the memory of deleted keys to the system, until stop is closed.
func (s *shardState) compactLoop(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-ticks.After(time.Second):
		}
		s.ample.Store(headroom.Ample())
		more := s.usable(func(m *fsm.Machine) bool { return m.Keyspace().Fragmented() })
		for p := newPacer(s.clients, deferrableWork); more; p.rest() {
			select {
			case <-stop:
				return
			default:
				more = s.compactSlice()
			}
		}
	}
}

// compactSlice works for one time slice, and reports whether the pass continues.
func (s *shardState) compactSlice() (more bool) {
	s.exclusively(func(m *fsm.Machine) {
		start := time.Now()
		for more = true; more && time.Since(start) < timeSlice; {
			more = m.Keyspace().Compact()
		}
	})
	return more
}

// compactIfTight follows an entry. Near the memory limit, writes pay for the holes that they leave, because
// a replay can outrun compactLoop. The caller holds the shard's lock.
func compactIfTight(m *fsm.Machine) {
	ks := m.Keyspace()
	if steps := ks.TakeHoles(); steps > 0 && headroom.Limited() && ks.Fragmented() && headroom.Tight() {
		for steps > 0 && ks.Compact() {
			steps--
		}
	}
}
