package store

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/retry"
)

// CatchUp waits, up to a limit, until this replica has what its leader has applied, and so
// what was acknowledged before: for a file of what this node has. The leader isn't asked
// whether it still is one.
func (g *Group) CatchUp(limit time.Duration) {
	deadline := time.Now().Add(limit)
	addr, id := g.leader()
	if id == "" || g.Leading() {
		return
	}
	answers := make(chan uint64, 1)
	g.trans.AskStatus(id, addr, limit, func(st Status, _ error) { answers <- st.Applied })
	var want uint64
	select {
	case want = <-answers:
	case <-time.After(limit):
	case <-g.stopped:
	}
	for g.lacks(want) && time.Now().Before(deadline) {
		if !retry.SleepOrStop(context.Background(), g.stopped, time.Millisecond) {
			return
		}
	}
}

// AwaitWriteBacks waits until the keys that are locked now have been written back, and reports whether
// that happened within the limit. A file needs this after CatchUp, because a cross-shard transaction is
// acknowledged before its participants have the new values.
func (g *Group) AwaitWriteBacks(limit time.Duration) bool {
	var upTo uint64
	g.View(func(m *fsm.Machine) { upTo = m.Index() })
	pending := func(m *fsm.Machine) bool { return m.KeyLoans.HiddenUntil(upTo) }
	for deadline := time.Now().Add(limit); g.usable(pending); {
		if time.Now().After(deadline) || !retry.SleepOrStop(context.Background(), g.stopped, time.Millisecond) {
			return false
		}
	}
	return true
}

// lacks reports whether something up to an index is still to be applied. The library counts
// what it has handed over, and hands the state machine only commands.
func (g *Group) lacks(index uint64) bool {
	g.mu.RLock()
	applied := g.machine.Index()
	g.mu.RUnlock()
	if applied >= index {
		return false
	}
	if g.raft.AppliedIndex() < index || g.pendingEntries() {
		return true
	}
	if first, _ := g.logs.first(); first != 0 && first <= index && !planted.On(planted.UnwrittenApplied) {
		return true // it waits for this replica's disk, and isn't in the log yet
	}
	var l raft.Log
	for i := applied + 1; i <= index; i++ {
		// One that isn't there any more is in a snapshot that was installed.
		if g.opt.Replica.Files.Log.GetLog(i, &l) == nil && l.Type == raft.LogCommand {
			return true
		}
	}
	return false
}
