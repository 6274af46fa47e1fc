package store

import (
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/ticks"
)

// This file schedules the defragmentation of a shard's memory, in which deleted keys leave holes.
// It is local to each replica, and unrelated to Raft log compaction. The work needs the shard's
// lock, so it runs in short time slices, with pauses for clients.

// compactLoop returns the memory of deleted keys to the system, until stop is closed.
func (s *shardState) compactLoop(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-ticks.After(time.Second):
		}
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

// compactIfTight runs after each entry. Near the memory limit, it does one step of compaction for
// each freed block, because a log replay can outrun compactLoop. The caller holds the shard's lock.
func compactIfTight(m *fsm.Machine) {
	ks := m.Keyspace()
	if steps := ks.TakeHoles(); steps > 0 && ks.Fragmented() && headroom.Tight() {
		for steps > 0 && ks.Compact() {
			steps--
		}
	}
}
