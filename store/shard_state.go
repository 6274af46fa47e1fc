package store

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
)

// shardState is a shard's state machine with its lock and its clock. A Group shares it with its
// parts. It knows nothing about Raft, files or those parts. It is safe for concurrent use.
type shardState struct {
	sizes       replayMemory // The shard's recent sizes, which a restart would pass through.
	promised    reservation  // Process memory that is reserved for waiting operations.
	commitTimes commitTimes
	applyTime   atomic.Int64 // How long the last entry took to apply, in nanoseconds.
	purgeStep   stepSize     // see Pacer.Keys
	awaitedAt   int64        // The size of the shard at the last wait in awaitNeighbors.

	followerMemory followerMemory

	// Fixed after construction.
	machineOptions fsm.Options
	stats          *fsm.Stats         // survives a replacement of the machine
	level          func() rules.Level // see GroupOptions.Level
	wall           func() int64       // see GroupOptions.Wall
	clientsPaused  func() bool        // see GroupOptions.Paused
	gate           *gate              // delays commands, as while slots are handed over
	clients        foreground         // the client load, by which background work is paced

	reserveAtReplicas func(bytes int64) (release func(), ok bool) // See GroupOptions.ReserveAt. It may be nil.

	mu      sync.RWMutex // the shard's lock; guards machine and unusable
	machine *fsm.Machine
	// unusable is why the machine must not be used, or nil. It is ErrNotLeader after a panic or a
	// divergence, and ErrLoading while another state is being loaded.
	unusable error

	// Copies of the machine's state that can be read without the lock.
	region    *Region
	following atomic.Pointer[fsm.Following] // see Startup.Following
	restoring atomic.Bool                   // see fsm.Staging.Loading

	follows  chan struct{} // capacity 1; see Startup.Follows
	readTime atomic.Int64  // latest time at which a read was answered, in Unix ms
}

// View calls f with the machine, which f must not modify. If f must see all acknowledged writes,
// call Confirm first.
func (s *shardState) View(f func(*fsm.Machine)) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f(s.machine)
}

// usable is like View, but returns the result of f. If the machine must not be used, it returns
// false without calling f.
func (s *shardState) usable(f func(*fsm.Machine) bool) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.unusable == nil && f(s.machine)
}

// update calls f with exclusive access to the machine.
func (s *shardState) update(f func(*fsm.Machine)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.machine)
}

// now returns the wall clock in Unix ms, but never less than a time that a read has seen, so that
// expired keys do not reappear if the clock steps back. It stands still while an operation such as
// DBSIZE has locked all keys exclusively (all_keys_lock.go), so that nothing expires between the
// steps of that operation.
func (s *shardState) now() int64 {
	if c := s.gate.exclusive(); c != nil && c.frozen.Load() {
		return s.readTime.Load()
	}
	now := s.wall()
	for {
		seen := s.readTime.Load()
		if seen >= now {
			return seen
		}
		if s.readTime.CompareAndSwap(seen, now) {
			return now
		}
	}
}

// microsWithin refines a time in Unix milliseconds that was just read to microseconds. The result
// stays within that millisecond, because a shard's time can differ from the system clock.
func microsWithin(ms int64) int64 {
	return min(max(time.Now().UnixMicro(), ms*1000), ms*1000+999)
}

// paused reports whether expiry and eviction must not delete keys: the shard replicates an external
// server or a primary region, is loading a restore, or is under CLIENT PAUSE.
func (s *shardState) paused() bool {
	return s.following.Load() != nil || s.restoring.Load() || s.region.Now().IsCopy() || s.clientsPaused != nil && s.clientsPaused()
}

// noteFollowing records which external server m replicates, and signals s.follows if the shard has
// just begun to replicate one. The caller holds s.mu for writing.
func (s *shardState) noteFollowing(m *fsm.Machine) {
	now := m.Following()
	if before := s.following.Swap(now); before != nil || now == nil {
		return
	}
	select {
	case s.follows <- struct{}{}:
	default:
	}
}

// copying returns ErrLoading during a full sync from an external server, or while a restore is loaded.
// The caller holds s.mu.
func (s *shardState) copying() error {
	if s.machine.Following().Loading() || s.machine.Staging().Loading() {
		return ErrLoading
	}
	return nil
}

// hides reports whether a read must wait for keys that a cross-shard transaction has locked. The
// caller holds s.mu.
func (s *shardState) hides(u *fsm.Unit) bool {
	m := s.machine
	if m.KeyLoans.Open() == 0 {
		return false
	}
	named, any := m.KeyLoans.Hides(u, m.Index())
	return named || any
}

// emptyLocked frees the state, and makes the machine unusable until another one is installed.
func (s *shardState) emptyLocked() {
	none := fsm.New(s.machineOptions)
	none.TakeOver(s.machine)
	s.machine.Drop()
	s.machine, s.unusable = none, ErrLoading
	// Collect now, or the new state would grow while the old one still occupies memory.
	runtime.GC()
}

// exclusively calls f under the exclusive lock, unless the machine is unusable. f may change only what
// is not replicated.
func (s *shardState) exclusively(f func(*fsm.Machine)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.unusable == nil {
		f(s.machine)
	}
}

// withoutReadLock releases the caller's read lock while f runs.
func (s *shardState) withoutReadLock(f func()) {
	s.mu.RUnlock()
	defer s.mu.RLock()
	f()
}
