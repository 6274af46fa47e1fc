package store

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
)

// TestFollowersClockIsForgotten: a clock that was ahead for a while before its node led has no key expire early or late.
func TestFollowersClockIsForgotten(t *testing.T) {
	files, err := OpenFiles(t.TempDir(), false, hclog.NewNullLogger())
	must(t, err)
	const right = 1_700_000_000_000
	var wall atomic.Int64
	wall.Store(right + time.Hour.Milliseconds())
	addr, mem := raft.NewInmemTransport("")
	g, err := OpenGroup(GroupOptions{Machine: fsm.Options{Databases: 1}, SnapshotBytes: 1 << 40, Wall: wall.Load,
		Replica: ReplicaOptions{Group: 1, NodeID: "a", Files: files, Transport: lonely{mem}, Logger: hclog.NewNullLogger()}})
	must(t, err)
	t.Cleanup(func() { g.Close() })
	g.now() // as for a read that may be stale, or a look at what expires next
	wall.Store(right)

	must(t, g.Bootstrap([]raft.Server{{ID: "a", Address: addr}}))
	waitUntil(t, "the group serves", func() bool { return g.Serving() != 0 })
	must(t, g.Propose(&fsm.Unit{Ops: []fsm.Op{opOf("SET k v")}}))
	g.View(func(m *fsm.Machine) {
		if ahead := time.Duration(m.Now()-right) * time.Millisecond; ahead != 0 {
			t.Errorf("the group's time is %v ahead", ahead)
		}
	})
}
