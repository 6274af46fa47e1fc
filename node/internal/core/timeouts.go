package core

import (
	"context"
	"time"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport/peer"
)

// This file defines how long a node waits for a silent peer or a missing leader.
//
// Silence does not prove a failure: the machine may be busy, the network may be changing, or a
// virtual machine may be migrating. Redis Cluster waits for cluster-node-timeout, and Sentinel for
// down-after-milliseconds. This node uses the same values to mark nodes as failed, and as the upper
// bound for replacing a leader. An election loses no data, so it normally starts much sooner (see
// store/silence.go). A process exit needs no wait at all (see package placement).
//
// Monitoring tools expect a new leader within that time. Silence is therefore tolerated for only
// three quarters of it, which leaves time for a few elections.

// FailoverTimeout returns the time within which a silent node is replaced.
func (c *Core) FailoverTimeout() time.Duration {
	if d := c.tolerated.Load(); d > 0 {
		return time.Duration(d)
	}
	if c.Options.ReplaceWithin == nil {
		return 0
	}
	return c.Options.ReplaceWithin()
}

// SilenceTimeout returns how long a node may be silent before it counts as failed.
func (c *Core) SilenceTimeout() time.Duration { return c.FailoverTimeout() * 3 / 4 }

// defaultFailoverTimeout is the default of cluster-node-timeout.
const defaultFailoverTimeout = 15 * time.Second

// FastFailover reports whether leaders are replaced before SilenceTimeout. They are not if the
// operator has raised the timeout, or if Sentinels set it.
func (c *Core) FastFailover() bool {
	return c.Level().Has(rules.FastFailover) && c.tolerated.Load() == 0 && c.FailoverTimeout() <= defaultFailoverTimeout
}

// SetPeerTimeouts scales the timeouts of peer connections with the failover timeout, never below
// the defaults of peer.Options. On a busy machine, a response or a handshake can take a second, and
// closing the connection would only lose all contact.
func (c *Core) SetPeerTimeouts(o *peer.Options) {
	within := c.FailoverTimeout()
	o.DialTimeout = min(max(within/8, 750*time.Millisecond), 2*time.Second)
	o.RPCTimeout = min(max(within/5, time.Second), 3*time.Second)
	o.StallTimeout = min(max(within/4, 2*time.Second), 4*time.Second)
}

// TransferContext returns a context whose timeout does not expire while a transfer advances.
func (c *Core) TransferContext(parent context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if !c.Clustered() {
		return context.WithTimeout(parent, timeout)
	}
	return c.Mux.TransferContext(parent, "", timeout)
}

// tripsPerStep is how many round trips a step may need in a row, such as a change of members or a
// transfer of leadership.
const tripsPerStep = 8

// Allowing extends the timeout of a step that involves other nodes by the time for its round trips.
// Otherwise, a step that is repeated after each timeout would never succeed between distant nodes.
func (c *Core) Allowing(timeout time.Duration) time.Duration {
	if !c.Clustered() || c.Mux == nil {
		return timeout
	}
	return timeout + tripsPerStep*c.Mux.Distance()
}

// SetFailoverTimeout overrides Options.ReplaceWithin. Zero removes the override.
func (c *Core) SetFailoverTimeout(d time.Duration) { c.tolerated.Store(int64(d)) }

// The intervals of the reconcile loop, from which other periodic checks derive theirs.
const (
	ReconcileInterval = 250 * time.Millisecond
	QuietInterval     = 4 * ReconcileInterval // Used while nothing changes and no client writes.
)

// RedirectWait is how long a command waits for a shard without a known leader, about the duration
// of an election. The client then gets CLUSTERDOWN with the missing nodes. A command that the shard
// has rejected has already waited there for up to GroupWait.
const (
	RedirectWait = 1400 * time.Millisecond
	GroupWait    = 600 * time.Millisecond
)
