package migration

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file removes the shards that a merge has emptied.
//
// In plain mode, a node that is frozen or cut off finds the outcome of its clients' commands in the
// shard's log when it returns (forward/settle.go). The shard therefore waits for that node. It could
// wait until the node is removed, but two nodes can have only one shard, so a dead node could then
// never be removed from three.

const (
	// dissolveAfter is how long a shard is kept after losing its last slot. Nodes with a stale map may
	// still send it commands, which it must redirect. A node that has just caught up needs that time
	// to settle its commands.
	dissolveAfter = 5 * time.Second
	// absentLimit is how long an empty shard waits for a replica that lacks a part of its log.
	absentLimit = 2 * time.Minute
)

// dissolve removes a shard that this node leads once it is no longer needed: it neither has nor is
// receiving slots (Idle) and, in cluster mode, its preferred primary keeps another shard (Spare).
// It reports whether the removal is still pending.
func (mvs *Moves) dissolve(ctx context.Context, m *slots.Map, g *store.Group) (later bool) {
	needless := m.Idle
	if mvs.n.ClusterMode() {
		needless = m.Spare
	}
	idle := needless(g.ID())
	awaited := mvs.idle.lasted(g.ID(), idle) < absentLimit && idle && !mvs.n.ClusterMode() &&
		slices.ContainsFunc(g.Members(), func(s raft.Server) bool { return mvs.needsLog(ctx, m, g, s) })
	if mvs.unneeded.lasted(g.ID(), idle && !awaited) < dissolveAfter {
		return idle
	}
	// Keep the shard while it has pending write-backs (Debts) or key locks (Loans) of cross-shard
	// transactions, or undelivered changes of a capture (CHANGES). Otherwise, other shards would
	// never learn the outcome of those transactions, or get those changes.
	if len(g.Participant.Debts())+len(g.Participant.Loans())+len(undelivered(g)) > 0 {
		return true
	}
	mvs.n.Log.Info("removing a shard that has no slots", "group", g.ID())
	mvs.n.TryPropose(ctx, slots.Change{Dissolve: g.ID()})
	return false
}

// needsLog reports whether a replica has not applied the log, and its node may have clients. A node
// whose process has exited has none.
func (mvs *Moves) needsLog(ctx context.Context, m *slots.Map, g *store.Group, s raft.Server) bool {
	node := m.Nodes[slots.NodeOf(string(s.ID))]
	return node != nil && node.ID != mvs.n.ID() && g.CanLead(ctx, string(s.ID), string(s.Address)) != nil &&
		!mvs.n.Mux.Refused(node.ID, node.PeerAddr(), retry.BudgetTime)
}

// stopwatches time a condition for each shard. The zero value is ready to use, and it is safe for
// concurrent use.
type stopwatches struct {
	mu    sync.Mutex
	since map[uint32]time.Time
}

// lasted records whether the condition holds, and returns for how long it has held.
func (s *stopwatches) lasted(group uint32, holds bool) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !holds {
		delete(s.since, group)
		return 0
	}
	if _, known := s.since[group]; !known {
		if s.since == nil {
			s.since = map[uint32]time.Time{}
		}
		s.since[group] = time.Now()
	}
	return time.Since(s.since[group])
}
