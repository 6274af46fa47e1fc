package admin

import (
	"context"
	"encoding/json"
	"strings"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/transport"
)

// Subcommands of CLUSTER that Redis doesn't have, for "quorate cluster" and other tools of operators. CLUSTER DRAIN answers when it has
// begun: the cluster goes on with it by itself, whoever dies, and CLUSTER STATE shows how far it is.

// beginWithin is how long such a command waits for its change, which may need an election first. "quorate cluster" waits for ten seconds.
const beginWithin = 8 * time.Second

// notInRedis is a version that no redis-server of 7.0 has: see command.Spec.Newer.
const notInRedis = "8.4.0"

// clusterOperations are the table entries.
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

// clusterDrain implements CLUSTER DRAIN node-id [REMOVE | BY node-id | STOP]. Without a word the node stays a member without
// replicas; with REMOVE it leaves when it has none, with BY another node takes its place first; STOP gives it replicas again. It is for
// several nodes in plain mode, too.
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
	ctx, cancel := context.WithTimeout(s.Context(), beginWithin)
	defer cancel()
	if err := change(ctx); err != nil && !cc.begun(n.ID, err) {
		s.Error(problemOf(err))
		return
	}
	s.OK()
}

// begun reports whether a node is leaving and only its replicas are still on their way.
func (cc *ClusterCommands) begun(id string, err error) bool {
	n := cc.a.Node.Map().Nodes[id]
	return strings.HasPrefix(err.Error(), "TRYAGAIN ") && (n == nil || n.Leaving)
}
