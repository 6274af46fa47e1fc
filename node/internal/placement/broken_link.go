package placement

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// In plain mode, a node forwards commands to the primaries of all shards. If the link between two nodes
// breaks and both are primaries, neither can serve all keys, although each looks healthy to a Sentinel or
// a load balancer. A primary therefore transfers its shards to a voter that reaches more nodes than it
// does, and gets them back only when it reaches as many. Each transfer increases that number, so the role
// cannot circle. The control group moves too, because a node without the newest slot map cannot route.
//
// The alternative was to fail the health checks of both nodes. That would not help their direct clients,
// and Sentinels would still name one of them. With one shard, it is what happens: only the node that is
// not the primary is affected, and its clients can leave.

// brokenFor is the interval between the two checks that must find a link broken, with fast failover.
const brokenFor = 500 * time.Millisecond

// needsAllLinks reports whether every node must reach the primaries of several shards.
func (h *Health) needsAllLinks() bool { return h.n.PlainCluster() && h.n.Sharded() }

// forwarders returns the nodes that may forward commands, except for one.
func forwarders(m *slots.Map, except string) []string {
	return slices.DeleteFunc(m.NodeIDs(), func(id string) bool {
		return id == except || m.Nodes[id].Failed || m.Nodes[id].Witness
	})
}

// unreached counts the forwarding nodes that a node does not reach. It takes up to contactLasts.
func (h *Health) unreached(m *slots.Map, from string) int {
	ctx, cancel := context.WithTimeout(context.Background(), contactLasts)
	defer cancel()
	var missing atomic.Int32
	others := forwarders(m, from)
	shardrpc.Each(len(others), func(i int) {
		var reply []byte // It stays empty after an error.
		if from == h.n.ID() {
			reply, _ = h.serveReaches(ctx, from, []byte(others[i]))
		} else if at := m.Nodes[from]; at != nil {
			reply, _ = h.n.Mux.Call(ctx, from, at.PeerAddr(), core.SvcReaches, []byte(others[i]))
		}
		if len(reply) != 1 || reply[0] != 1 {
			missing.Add(1)
		}
	})
	return int(missing.Load())
}

// reachesFewer reports whether a shard would lose some of its clients if it moved to a node.
func (h *Health) reachesFewer(id string) bool {
	if !h.needsAllLinks() {
		return false
	}
	m := h.n.Map()
	theirs := h.unreached(m, id)
	return theirs > 0 && theirs > h.unreached(m, h.n.ID())
}

// TransferIfLinkBroken starts to move this node's shards if it cannot reach a node that others reach. It
// does not block.
func (h *Health) TransferIfLinkBroken(m *slots.Map) {
	silent := func(id string) bool { return !h.n.Mux.Up(id) || h.n.Mux.Unreachable(id, m.Nodes[id].PeerAddr()) }
	if !h.needsAllLinks() || len(h.served()) == 0 || !slices.ContainsFunc(forwarders(m, h.n.ID()), silent) || h.checkingLinks.Swap(true) {
		return
	}
	h.n.Spawn(func() { // Every wait is bounded.
		defer h.checkingLinks.Store(false)
		again := time.Now().Add(brokenFor)
		if !h.n.FastFailover() {
			again = time.Now().Add(h.n.SilenceTimeout())
		}
		// The interval also limits the rate of checks while a node is down.
		better := h.betterConnected(m, slices.DeleteFunc(forwarders(m, h.n.ID()), silent))
		if h.n.Sleep(context.Background(), time.Until(again)) && len(better) > 0 {
			h.transferTo(h.betterConnected(m, better))
		}
	})
}

// betterConnected returns those of the candidates that reach more nodes than this one.
func (h *Health) betterConnected(m *slots.Map, candidates []string) (better []string) {
	own := h.unreached(m, h.n.ID())
	if own == 0 {
		return nil
	}
	theirs := make([]int, len(candidates))
	shardrpc.Each(len(candidates), func(i int) { theirs[i] = h.unreached(m, candidates[i]) })
	for i, id := range candidates {
		if theirs[i] < own {
			better = append(better, id)
		}
	}
	return better
}

// served returns the replicas that this node leads, including that of the control group.
func (h *Health) served() (all []*store.Replica) {
	for _, g := range h.n.Groups() {
		all = append(all, g.Replica)
	}
	return slices.DeleteFunc(append(all, h.n.Control()), func(r *store.Replica) bool { return r == nil || r.Serving() == 0 })
}

// transferTo transfers each group that this node leads to one of the nodes, if one of them can lead it.
func (h *Health) transferTo(nodes []string) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	m, groups := h.n.Map(), h.served()
	shardrpc.Each(len(groups), func(i int) {
		g, voters := groups[i], h.successors(m, groups[i])
		at := slices.IndexFunc(voters, func(s raft.Server) bool { return slices.Contains(nodes, slots.NodeOf(string(s.ID))) })
		if at < 0 {
			return
		}
		if err := g.Transfer(ctx, string(voters[at].ID), string(voters[at].Address)); err != nil {
			h.n.Log.Debug("cannot transfer leadership although a link is broken", "group", g.ID(), "error", err)
			return
		}
		h.n.Log.Warn("transferred leadership because this node cannot reach all others: check the network and the firewall",
			"group", g.ID(), "node", voters[at].Address)
	})
}
