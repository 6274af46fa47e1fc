package admin

import (
	"sync/atomic"

	"github.com/quorate/quorate/transport"
)

// A former primary that now refuses writes closes its client connections. Its clients would
// otherwise get -READONLY forever, because they ask a Sentinel for the primary only when they
// connect. Redis Sentinel does the same with CLIENT KILL. Here the node does it itself, because it
// may be a replica again before any Sentinel has seen it lead. After a manual REPLICAOF, clients
// stay connected, as in Redis.

// demotion detects that this node is no longer the primary. Only one goroutine may call seen.
// Everything else is safe for concurrent use.
type demotion struct {
	master atomic.Bool // The node was the primary at the last check or client request.
	byHand atomic.Bool // A client requested the next role change.
}

// seen records the node's current role, and reports whether clients must find the new primary.
func (d *demotion) seen(refusesWrites, masterUp bool) bool {
	switch {
	case !refusesWrites:
		d.master.Store(true)
	case masterUp && d.master.Swap(false): // Until then, there is no primary to find.
		return !d.byHand.Swap(false)
	}
	return false
}

// role is for a node that refuses writes. It returns Demoted if that node was the primary, and
// [demotion.seen] has not reported the change yet.
func (d *demotion) role() transport.Role {
	if d.master.Load() && !d.byHand.Load() {
		return transport.Demoted
	}
	return 0
}

// demoted reports, once per demotion, that this node has become a replica of another node.
func (a *Admin) demoted() bool {
	if a.Replication().following() != nil { // Only REPLICAOF makes it follow an external server.
		a.demotion.master.Store(false)
		return false
	}
	refuses := a.Replication().Role().Has(transport.RefusesWrites)
	if !refuses && a.Node.Leadership.PlainLeader() != a.Node.ID() {
		return false // The node is about to join the others, or forwards writes.
	}
	up, _ := a.Node.Replication.Upstream()
	return a.demotion.seen(refuses, up.Up)
}
