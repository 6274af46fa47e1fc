package admin

import (
	"sync/atomic"

	"github.com/quorate/quorate/transport"
)

// A node that was a master and refuses writes now closes the connections of its clients, who would get -READONLY for ever: they
// ask a Sentinel for the new master when they connect. Redis's Sentinel has the former master do so by CLIENT KILL. After a REPLICAOF
// by hand they stay connected, as in Redis. The node itself sees to it, since it may follow again before a Sentinel has seen it lead.

// demotion notices that this node is no master any more. One goroutine calls seen; the rest is safe for concurrent use.
type demotion struct {
	master atomic.Bool // when it was looked at last, or a client came
	byHand atomic.Bool // a client has asked for the change that comes next
}

// seen looks at what the node is to its clients, and reports whether they have to look for the new master.
func (d *demotion) seen(refusesWrites, masterUp bool) bool {
	switch {
	case !refusesWrites:
		d.master.Store(true)
	case masterUp && d.master.Swap(false): // before that there is none to find
		return !d.byHand.Swap(false)
	}
	return false
}

// role says what a replica was before, as long as that hasn't been seen.
func (d *demotion) role() transport.Role {
	if d.master.Load() && !d.byHand.Load() {
		return transport.Demoted
	}
	return 0
}

// demoted reports whether this node has become a replica of another one, once.
func (a *Admin) demoted() bool {
	if a.Replication().following() != nil { // a server outside, which only REPLICAOF does
		a.demotion.master.Store(false)
		return false
	}
	refuses := a.Replication().Role().Has(transport.RefusesWrites)
	if !refuses && a.Node.Leadership.PlainLeader() != a.Node.ID() {
		return false // it is about to join the others, or forwards writes
	}
	up, _ := a.Node.Replication.Upstream()
	return a.demotion.seen(refuses, up.Up)
}
