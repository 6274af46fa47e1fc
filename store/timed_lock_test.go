package store

import (
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
)

// TestFollowerReadDuringScript checks that a read gives up while the shard's lock is held, and that it
// leaves no lock behind.
func TestFollowerReadDuringScript(t *testing.T) {
	g := &Group{}
	g.mu.Lock()
	if !g.lacksWithin(0, time.Millisecond) || g.ReadHere(&fsm.Unit{}, 0) {
		t.Error("a read has run without the lock")
	}
	go g.mu.Unlock()
	if !g.readLockWithin(time.Hour) {
		t.Fatal("a released lock was not taken")
	}
	g.mu.RUnlock()
	waitUntil(t, "the lock is free", g.mu.TryLock)
}
