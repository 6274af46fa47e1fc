package node

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// This file connects the node to package forward, which sends clients' commands to the primaries of
// their shards, so that several nodes can appear as one Redis server.

// forwarding adapts Node to forward.Node.
type forwarding struct{ *Node }

func newForwarder(n *Node) *forward.Forwarder {
	return forward.New(forwarding{n}, forward.Options{Cluster: n.core.ClusterMode(), Databases: n.core.Options.Databases, Logger: n.core.Log,
		Tracker: n.core.Options.Tracker, OnServer: n.core.Options.OnServer, OnUnit: n.core.Options.OnForwarded, Refusal: n.refusal, Across: n.Lending, Swap: n.swaps.SwapDatabases,
		Machine: n.sharedOptions().Machine, Strict: n.core.Options.StrictPipelines, Delivery: n.delivery, Pipeline: n.Lending.DoPipeline,
		Removed: n.core.Removed, ReserveAt: n.core.ReserveAt})
}

// refusal converts a shard's error into the error reply for the client.
func (n *Node) refusal(err error) string {
	if n.core.Options.ErrorReply == nil {
		return "ERR " + err.Error()
	}
	return n.core.Options.ErrorReply(err)
}

// Mux implements forward.Node.
func (f forwarding) Mux() *peer.Mux { return f.core.Mux }

// Replica implements forward.Node.
func (f forwarding) Replica(group uint32) *store.Group { return f.Groups()[group] }

// Several implements forward.Node.
func (f forwarding) Several() bool { return f.core.Clustered() }

// Cut implements forward.Node.
func (f forwarding) Cut() bool { return f.Replication.Cut() }

// Spawn implements forward.Node.
func (f forwarding) Spawn(run func()) bool { return f.core.Spawn(run) }

// Stopping implements forward.Node.
func (f forwarding) Stopping() <-chan struct{} { return f.core.Stop }

// Leader implements forward.Node.
func (f forwarding) Leader(group uint32) *slots.Node {
	m := f.Map()
	id, unheard := f.leaders.Primary(m, group)
	// If the local replica follows no leader, the recorded one may have been replaced. It is used
	// anyway while the node is loading, because the replica may not have heard from any node yet.
	if unheard && !f.Startup.Loading() {
		return nil
	}
	to := m.Nodes[id]
	if id == f.ID() || to == nil || to.Witness { // A witness is about to hand over leadership.
		return nil
	}
	return to
}

// ReadHere implements forward.Node.
func (f forwarding) ReadHere(group uint32, u *fsm.Unit) bool {
	return f.Reads.ReadHere(group, u)
}
