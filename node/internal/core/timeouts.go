package core

import (
	"time"

	"github.com/quorate/quorate/transport/peer"
)

// How long others may be silent. Silence is no proof of anything: a busy machine, a network that is being changed, a virtual machine
// on its way to another host. Redis waits for cluster-node-timeout in a cluster, and a Sentinel for down-after-milliseconds, and so
// does this node, for leaders as for the mark of nodes that have failed. Where a process has ended its system says so: then nobody
// waits (succession.go).
//
// The next leader is to be there within that time, as programs that raise alarms go by it. So silence ends a quarter before it, which
// is enough for some elections.

// FailoverTimeout returns the time in which somebody who is silent is replaced.
func (c *Core) FailoverTimeout() time.Duration {
	if d := c.tolerated.Load(); d > 0 {
		return time.Duration(d)
	}
	if c.Options.ReplaceWithin == nil {
		return 0
	}
	return c.Options.ReplaceWithin()
}

// SilenceTimeout returns how long a node may be silent until it counts as failed, and a leader until there is an election.
func (c *Core) SilenceTimeout() time.Duration { return c.FailoverTimeout() * 3 / 4 }

// SetPeerTimeouts has links between nodes give up later where silence is no failure yet. On a busy machine an answer may take a second, and
// so may a handshake: who ends the connection for that hears nothing at all. What is said is the default of peer.Options and more.
func (c *Core) SetPeerTimeouts(o *peer.Options) {
	within := c.FailoverTimeout()
	o.DialTimeout = min(max(within/8, 750*time.Millisecond), 2*time.Second)
	o.RPCTimeout = min(max(within/5, time.Second), 3*time.Second)
	o.StallTimeout = min(max(within/4, 2*time.Second), 4*time.Second)
}

// SetFailoverTimeout overrides Options.ReplaceWithin. Zero removes the override.
func (c *Core) SetFailoverTimeout(d time.Duration) { c.tolerated.Store(int64(d)) }

const (
	ReconcileInterval = 250 * time.Millisecond
	QuietInterval     = 4 * ReconcileInterval // while nothing changes and nobody writes
)

// RedirectWait is how long a command may wait for a group without a known
// leader: about the time of an election. Then the client hears CLUSTERDOWN, with the nodes that are missing. One that the group has refused has waited for the
// group already, for up to groupWait.
const (
	RedirectWait = 1400 * time.Millisecond
	GroupWait    = 600 * time.Millisecond
)
