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
)

// In plain mode, a node forwards commands to the primaries of all shards. If the link between two nodes
// breaks and both are primaries, neither can serve all keys, although each looks healthy to a Sentinel or
// a load balancer. A primary therefore transfers its shards to a voter with fewer broken links, and no
// shard moves to a node with more, so the role settles. The control group moves too, because a node
// without the newest slot map cannot route. A link counts as broken if either end cannot call the other.
//
// The alternative was to fail the health checks of both nodes. That would not help their direct clients,
// and Sentinels would still name one of them. With one shard, it is what happens: only the node that is
// not the primary is affected, and its clients can leave.

// brokenFor is the interval between the two checks that must find a link broken, with fast failover.
const brokenFor = 500 * time.Millisecond

// needsAllLinks reports whether every node must reach the primaries of several shards.
func (ld *Leadership) needsAllLinks() bool { return ld.n.PlainCluster() && ld.n.Sharded() }

// forwarders returns the nodes that may forward commands, except for one.
func forwarders(m *slots.Map, except string) []string {
	return slices.DeleteFunc(m.NodeIDs(), func(id string) bool {
		return id == except || m.Nodes[id].Failed || m.Nodes[id].Witness
	})
}

// LinkLoop moves this node's primaries away while it has a broken link, until the node stops. It is not a
// step of the reconcile loop, whose other steps may be waiting for that link.
func (ld *Leadership) LinkLoop() {
	for !ld.n.ClusterMode() {
		next, changed := ld.n.Pace.Next(core.ReconcileInterval, core.QuietInterval)
		select {
		case <-ld.n.Stop:
			return
		case <-changed:
		case <-next:
		}
		if ld.needsAllLinks() && len(ld.ledBy(ld.n.ID())) > 0 {
			ld.avoidBrokenLinks(ld.n.Map())
		}
	}
}

func (ld *Leadership) avoidBrokenLinks(m *slots.Map) {
	others := forwarders(m, ld.n.ID())
	heard := slices.DeleteFunc(slices.Clone(others), func(id string) bool { return ld.silent(m, id) })
	if stuck := ld.stuck.Load(); len(heard) == len(others) && (stuck == nil || time.Since(stuck.last) > stuckGap) {
		return
	}
	again := time.Now().Add(brokenFor) // This also limits the rate of checks while a node is down.
	if !ld.n.FastFailover() {
		again = time.Now().Add(ld.n.SilenceTimeout())
	}
	better := ld.betterConnected(m, heard)
	if ld.n.Sleep(context.Background(), time.Until(again)) && len(better) > 0 {
		ld.transferAllTo(ld.betterConnected(m, better))
	}
}

// silent reports whether this node has trouble calling another.
func (ld *Leadership) silent(m *slots.Map, id string) bool {
	mux, addr := ld.n.Mux, m.Nodes[id].PeerAddr()
	return id != ld.n.ID() && (!mux.Up(id) || mux.Unreachable(id, addr) || mux.Refused(id, addr, 2*core.QuietInterval))
}

// brokenLinks counts the broken links of a node. It takes up to contactLasts.
func (ld *Leadership) brokenLinks(m *slots.Map, id string) int {
	ctx, cancel := context.WithTimeout(context.Background(), contactLasts)
	defer cancel()
	ask := func(from, to string) (reaches, known bool) {
		var reply []byte // It stays empty after an error.
		if from == ld.n.ID() {
			reply, _ = ld.health.serveReaches(ctx, from, []byte(to))
		} else if at := m.Nodes[from]; at != nil {
			reply, _ = ld.n.Mux.Call(ctx, from, at.PeerAddr(), core.SvcReaches, []byte(to))
		}
		return len(reply) == 1 && reply[0] == 1, len(reply) == 1
	}
	var broken atomic.Int32
	others := forwarders(m, id)
	shardrpc.Each(len(others), func(i int) {
		works, _ := ask(id, others[i])
		if works && !ld.silent(m, others[i]) {
			back, known := ask(others[i], id)
			works = back || !known
		}
		if !works {
			broken.Add(1)
		}
	})
	return int(broken.Load())
}

// worseConnected reports whether a shard would lose some of its clients if it moved to a node.
func (ld *Leadership) worseConnected(id string) bool {
	if !ld.needsAllLinks() {
		return false
	}
	m := ld.n.Map()
	theirs := ld.brokenLinks(m, id)
	return theirs > 0 && theirs > ld.brokenLinks(m, ld.n.ID())
}

// betterConnected returns those of the candidates that have fewer broken links than this node.
func (ld *Leadership) betterConnected(m *slots.Map, candidates []string) (better []string) {
	own := ld.brokenLinks(m, ld.n.ID())
	if own == 0 {
		return nil
	}
	theirs := make([]int, len(candidates))
	shardrpc.Each(len(candidates), func(i int) { theirs[i] = ld.brokenLinks(m, candidates[i]) })
	for i, id := range candidates {
		if theirs[i] < own {
			better = append(better, id)
		}
	}
	return better
}

// transferAllTo transfers each group that this node leads to one of the nodes, if one of them can lead it.
func (ld *Leadership) transferAllTo(nodes []string) {
	ctx, cancel := context.WithTimeout(context.Background(), ld.n.Allowing(2*time.Second))
	defer cancel()
	m, led := ld.n.Map(), ld.ledBy(ld.n.ID())
	shardrpc.Each(len(led), func(i int) {
		r, voters := led[i], ld.health.successors(m, led[i])
		at := slices.IndexFunc(voters, func(s raft.Server) bool { return slices.Contains(nodes, slots.NodeOf(string(s.ID))) })
		if at < 0 {
			return
		}
		if err := r.Transfer(ctx, string(voters[at].ID), string(voters[at].Address)); err != nil {
			ld.n.Log.Debug("cannot transfer leadership although a link is broken", "group", r.ID(), "error", err)
			return
		}
		ld.n.Log.Warn("transferred leadership because a link of this node is broken: check the network and the firewall",
			"group", r.ID(), "node", voters[at].Address)
	})
}
