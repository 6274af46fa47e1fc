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

// openPlain starts the one group of plain mode: a single voter that elects
// itself. Nothing listens for other nodes.
func (n *Node) openPlain() error {
	return n.openGroup(core.PlainGroup, 1, []raft.Server{{Suffrage: raft.Voter, ID: raft.ServerID(n.ID()), Address: core.PlainAddr}})
}

// awaitPlain waits until the group has applied its log and serves: only then is there a
// complete state. Thresholds that were changed meanwhile are put in force.
func (n *Node) awaitPlain() {
	g := n.Groups()[core.PlainGroup]
	for g.Serving() == 0 {
		g.Startup.Replaying() // has Loading show the log
		if !n.core.Sleep(context.Background(), 2*time.Millisecond) {
			return
		}
	}
	n.Files.CountLoaded(g)
	if err := n.core.RaiseLevel(n.HighestLevel()); err != nil {
		n.core.Log.Warn("cannot raise the feature level", "error", err)
	}
	if err := n.bringUpToDate(g, core.PlainGroup); err != nil {
		n.core.Log.Warn("encoding thresholds that were changed during loading are not in effect", "error", err)
	}
}

// Loaded returns what the RDB file had that the node began with, or else what its snapshot
// and its log have made of it, in plain mode. It is complete once the node doesn't load any more.
func (n *Node) Loaded() fsm.Loaded { return n.Files.LoadedData() }

// beginShards gives a new server alone the groups that it was started with.
func (n *Node) beginShards() {
	if n.core.Options.InitialGroups < 2 || n.Memory.HadData() || n.core.Clustered() {
		return
	}
	if n.Bootstrap.InitialShards(nil, rules.Newest) == 1 { // SetShards waits for the level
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
