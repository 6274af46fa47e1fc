package store

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
)

// CatchUp waits, up to a limit, until this replica has applied its leader's log, and so every write
// that was acknowledged before. It waits for an election, but no majority confirms the leader.
func (g *Group) CatchUp(limit time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	const askAgain = 10 * time.Millisecond
	want, known := g.leaderLogEnd(ctx, limit)
	for !known && retry.SleepOrStop(ctx, g.stopped, askAgain) {
		want, known = g.leaderLogEnd(ctx, limit)
	}
	for g.lacks(want) {
		if !retry.SleepOrStop(ctx, g.stopped, time.Millisecond) {
			return
		}
	}
}

// leaderLogEnd returns the index up to which CatchUp must wait, or false if no leader answers. The
// leader's applied index would not do: a new leader has not yet applied all acknowledged entries.
func (g *Group) leaderLogEnd(ctx context.Context, limit time.Duration) (uint64, bool) {
	term := g.raft.CurrentTerm()
	addr, id := g.leader()
	if id == "" || g.Leading() {
		return 0, g.Serving() != 0
	}
	answers := make(chan Status, 1)
	g.trans.AskStatus(id, addr, limit, func(st Status, _ error) { answers <- st })
	select {
	case st := <-answers:
		return st.LastIndex, st.Term == term // After an error, the term is zero.
	case <-ctx.Done():
	case <-g.stopped:
	}
	return 0, false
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
func (g *Group) lacks(index uint64) bool { return g.lacksAfter(g.applied(), index) }

// lacksWithin is like lacks, but also returns true if the shard stays locked beyond the limit.
func (g *Group) lacksWithin(index uint64, limit time.Duration) bool {
	if !g.readLockWithin(limit) {
		return true
	}
	applied := g.machine.Index()
	g.mu.RUnlock()
	return g.lacksAfter(applied, index)
}

func (g *Group) lacksAfter(applied, index uint64) bool {
	if applied >= index {
		return false
	}
	if g.raft.AppliedIndex() < index || g.pendingEntries() {
		return true
	}
	if first, _ := g.logs.first(); first != 0 && first <= index {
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
