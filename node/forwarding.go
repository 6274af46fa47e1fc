package node

import (
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/forward"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// forwarding is the node as package forward sees it.
type forwarding struct{ *Node }

func newForwarder(n *Node) *forward.Forwarder {
	return forward.New(forwarding{n}, forward.Options{Cluster: n.core.clusterMode(), Databases: n.core.opt.Databases, Logger: n.core.log,
		Tracker: n.core.opt.Tracker, OnServer: n.core.opt.OnServer, OnUnit: n.core.opt.OnForwarded, Refusal: n.refusal, Across: n.Lending, Swap: n.swaps.swapDatabases,
		Machine: n.sharedOptions().Machine, Strict: n.core.opt.StrictPipelines, Delivery: n.delivery})
}

// refusal returns the reply to a command for which its group has returned an error.
func (n *Node) refusal(err error) string {
	if n.core.opt.ErrorReply == nil {
		return "ERR " + err.Error()
	}
	return n.core.opt.ErrorReply(err)
}

// Mux implements forward.Node.
func (f forwarding) Mux() *peer.Mux { return f.core.mux }

// Replica implements forward.Node.
func (f forwarding) Replica(group uint32) *store.Group { return f.Groups()[group] }

// Several implements forward.Node.
func (f forwarding) Several() bool { return f.core.clustered() }

// Cut implements forward.Node.
func (f forwarding) Cut() bool { return f.Replication.Cut() }

// Spawn implements forward.Node.
func (f forwarding) Spawn(run func()) bool { return f.core.spawn(run) }

// Stopping implements forward.Node.
func (f forwarding) Stopping() <-chan struct{} { return f.core.stop }

// Leader implements forward.Node.
func (f forwarding) Leader(group uint32) *slots.Node {
	m := f.Map()
	id := ""
	if mg := m.Groups[group]; mg != nil {
		if id = mg.Leader; group != plainGroup {
			id = f.leaders.leaderOf(mg)
		}
	}
	if r := f.core.replica(group); r != nil {
		if now, _ := r.Leader(); now != "" || !f.Startup.Loading() { // a replica that loads may not have heard from any
			id = now
		}
	}
	to := m.Nodes[id]
	if id == f.ID() || to == nil || to.Witness { // which is about to give the leadership away
		return nil
	}
	return to
}

// ReadHere implements forward.Node.
func (f forwarding) ReadHere(group uint32, u *fsm.Unit) bool {
	return f.Reads.readHere(group, u)
}
