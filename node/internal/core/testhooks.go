package core

import (
	"maps"
	"time"

	"github.com/quorate/quorate/store"
)

// The tests that need a whole cluster are in package node. This file gives them access to private
// state. Production code must not use it.

// MarkBusyForTest marks a replica as busy, whether or not it is open.
func (r *Replicas) MarkBusyForTest(group uint32) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.busy[group] = true
}

// StateForTest returns a consistent copy of the sets of open and busy replicas.
func (r *Replicas) StateForTest() (open map[uint32]*store.Group, busy map[uint32]bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.groups), maps.Clone(r.busy)
}

// SetWallClockForTest replaces the system clock.
func SetWallClockForTest(c *Clock, now func() time.Time) {
	c.wall = now
}

// Private methods that the tests call on a running node.
var (
	WallClockForTest = (*Clock).now
)

// Private constants that the tests use.
const (
	MaxControlVotersForTest = maxControlVoters
)
