package node

import (
	"maps"
	"time"

	"github.com/quorate/quorate/store"
)

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// markBusyForTest marks a replica as busy, whether or not it is open.
func (r *replicas) markBusyForTest(group uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.busy[group] = true
}

// stateForTest returns a consistent copy of the sets of open and busy replicas.
func (r *replicas) stateForTest() (open map[uint32]*store.Group, busy map[uint32]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.groups), maps.Clone(r.busy)
}

// setWallClockForTest replaces the system clock.
func setWallClockForTest(c *Clock, now func() time.Time) {
	c.wall = now
}

// Private methods that the tests call on a running node.
var (
	wallClockForTest = (*Clock).now
)

// Private constants that the tests use.
const (
	maxControlVotersForTest = maxControlVoters
)
