package node

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/rules"
)

// This file starts a standalone node: a server in plain (non-cluster) mode that has no peers. Its
// writes still go through a Raft log, in a group with one voter. Encoding thresholds, such as
// hash-max-listpack-entries, are part of that group's state, so the configured values can be
// committed only after the log has been replayed.

// openPlain opens the shard of a standalone node, whose single voter elects itself. The peer port
// stays closed.
func (n *Node) openPlain() error {
	return n.openGroup(core.PlainGroup, 1, []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(n.ID()), Address: core.PlainAddr}})
}

// awaitPlain waits until the shard has replayed its log and serves, because only then is its state
// complete. It then applies encoding thresholds that changed in the meantime.
func (n *Node) awaitPlain() {
	g := n.Groups()[core.PlainGroup]
	for g.Serving() == 0 {
		g.Startup.Replaying() // Updates the loading progress.
		if !n.core.Sleep(context.Background(), 2*time.Millisecond) {
			return
		}
	}
	n.Files.CountLoaded(g)
	if err := n.core.RaiseLevel("", n.HighestLevel()); err != nil {
		n.core.Log.Warn("cannot raise the feature level", "error", err)
	}
	if err := n.bringUpToDate(g, core.PlainGroup); err != nil {
		n.core.Log.Warn("encoding thresholds that were changed during loading are not in effect", "error", err)
	}
}

// Loaded returns statistics of the data loaded at startup in plain mode, from an RDB file or from
// the snapshot and log. They are complete once loading has finished.
func (n *Node) Loaded() fsm.Loaded { return n.Files.LoadedData() }

// beginShards divides a new standalone server into its configured number of shards.
func (n *Node) beginShards() {
	if n.core.Options.InitialGroups < 2 || !n.isNew() || !n.awaitIndependence() {
		return
	}
	// Assume the newest feature level here. SetShards checks the actual one, and is retried below.
	if n.Bootstrap.InitialShards(nil, rules.Newest) == 1 {
		return
	}
	ctx, cancel := n.core.StopContext()
	defer cancel()
	for {
		moves, err := n.Slots.SetShards(ctx, n.core.Options.InitialGroups, 0)
		if err == nil || ctx.Err() != nil {
			n.core.Log.Info("dividing this server into its initial shards", "shards", n.core.Options.InitialGroups, "moves", len(moves))
			return
		}
		n.core.Log.Warn("cannot divide this server into shards yet", "reason", err)
		n.core.Sleep(ctx, migration.RetryDelay)
	}
}

// isNew reports whether a standalone server is at its first start, or has been waiting since then.
func (n *Node) isNew() bool {
	waiting := false
	if g := n.Groups()[core.PlainGroup]; g != nil && n.Replacement.Unserved() {
		g.View(func(m *fsm.Machine) { waiting = m.Keyspace().Len() == 0 })
		waiting = waiting || g.Startup.Following() != nil
	}
	return waiting || !n.Memory.HadData() || n.Files.BeganFromFiles()
}

// awaitIndependence waits for Options.Independent. It returns false if the node joins a cluster or
// stops. A server with several shards is a cluster, and would no longer hold back its clients until
// it has joined.
func (n *Node) awaitIndependence() bool {
	for known := n.core.Options.Independent; known != nil && !known() && !n.core.Clustered(); {
		if !n.core.Sleep(context.Background(), 10*time.Millisecond) {
			return false
		}
	}
	return !n.core.Clustered()
}
