package admin

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/transport"
)

// This file has CLUSTER subcommands that Redis lacks, for "quorate cluster" and other operator
// tools. CLUSTER DRAIN may reply before the work is complete. The cluster continues it
// automatically, even if nodes fail, and CLUSTER STATE shows the progress.

// drainStartTimeout is how long CLUSTER DRAIN waits for its change. It allows for an election, but
// is below the ten seconds that "quorate cluster" waits for a reply.
const drainStartTimeout = 8 * time.Second

// notInRedis is the Since version of Quorate's own subcommands. It marks them as absent from Redis
// 7.0 (see command.Spec.Newer).
const notInRedis = "8.4.0"

// clusterOperations returns the command table entries of STATE, DRAIN and RECOVER.
func (cc *ClusterCommands) clusterOperations() []*transport.Command {
	sub := func(name string, arity int, flags command.Flags, summary, syntax string, run func(*transport.Session, [][]byte)) *transport.Command {
		return &transport.Command{Run: run, Spec: command.Spec{Name: name, Arity: arity, Flags: command.Stale | flags, Group: "cluster", Since: notInRedis,
			Complexity: "O(N) where N is the number of nodes and slots", Summary: summary, Syntax: syntax}}
	}
	const changes = command.Admin | command.NoAsyncLoading
	return []*transport.Command{
		sub("STATE", 2, 0, "Returns the nodes, shards and slot migrations as JSON.", "", cc.clusterState),
		sub("DRAIN", -3, changes, "Moves a node's replicas and slots to other nodes.", "node-id [REMOVE | BY node-id | STOP]", cc.clusterDrain),
		cc.clusterRecoverCommand(),
	}
}

// clusterState implements CLUSTER STATE, also for several nodes in plain mode.
func (cc *ClusterCommands) clusterState(s *transport.Session, _ [][]byte) {
	text, err := json.Marshal(cc.a.Node.Status.State(context.Background()))
	if err != nil {
		s.Error(problemOf(err))
		return
	}
	s.Verbatim("txt", string(text))
}

// clusterDrain implements CLUSTER DRAIN node-id [REMOVE | BY node-id | STOP], also for several
// nodes in plain mode. By default, the node remains a member without replicas. REMOVE removes it
// once it is drained, and BY first replaces it with another node. STOP lets it host replicas again.
func (cc *ClusterCommands) clusterDrain(s *transport.Session, args [][]byte) {
	n := cc.nodeArg(s, args[2], "Unknown node")
	if n == nil {
		return
	}
	var change func(context.Context) error
	switch {
	case len(args) == 3:
		change = func(ctx context.Context) error { return cc.a.Node.Removal.Drain(ctx, n.ID) }
	case len(args) == 4 && word(args[3], "REMOVE"):
		change = func(ctx context.Context) error { return cc.a.Node.Removal.Forget(ctx, n.ID, true) }
	case len(args) == 4 && word(args[3], "STOP"):
		change = func(ctx context.Context) error { return cc.a.Node.Removal.Resume(ctx, n.ID) }
	case len(args) == 5 && word(args[3], "BY"):
		by := cc.nodeArg(s, args[4], "Unknown node")
		if by == nil {
			return
		}
		change = func(ctx context.Context) error { return cc.a.Node.Removal.Replace(ctx, n.ID, by.ID) }
	default:
		s.Error("ERR syntax error")
		return
	}
	ctx, cancel := context.WithTimeout(s.Context(), drainStartTimeout)
	defer cancel()
	if err := change(ctx); err != nil && !cc.removalStarted(n.ID, err) {
		s.Error(problemOf(err))
		return
	}
	s.OK()
}

// removalStarted reports whether err only means that the node's replicas are still being moved.
func (cc *ClusterCommands) removalStarted(id string, err error) bool {
	n := cc.a.Node.Map().Nodes[id]
	return strings.HasPrefix(err.Error(), "TRYAGAIN ") && (n == nil || n.Leaving)
}
