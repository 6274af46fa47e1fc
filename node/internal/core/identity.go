package core

import (
	"fmt"
	"maps"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/rules"
)

// The identity (datadir.Identity) records the node's ID, its cluster and its replicas. Every change
// is persisted before the node acts on it. Other nodes can still invalidate it, by removing or
// superseding this node. A node is superseded if another cluster serves in its place, for example
// one that was recovered without it (see Supersession). In both cases, it refuses clients.

// Identity returns a copy of the node's identity. Use UpdateIdentity to change it.
func (c *Core) Identity() datadir.Identity {
	c.mu.Lock()
	defer c.mu.Unlock()
	return copyOf(c.id)
}

func copyOf(id *datadir.Identity) datadir.Identity {
	next := *id
	next.Groups, next.GivenUp, next.Lives = maps.Clone(id.Groups), maps.Clone(id.GivenUp), maps.Clone(id.Lives)
	return next
}

// UpdateIdentity changes the identity, on disk first, so that an error leaves it unchanged. change
// modifies a copy and returns false if there is nothing to write. It runs with the lock held, so it
// must not block or read the identity through the Core.
func (c *Core) UpdateIdentity(change func(next *datadir.Identity) bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	next := copyOf(c.id)
	if !change(&next) {
		return nil
	}
	if err := next.Save(); err != nil {
		return fmt.Errorf("write the node's identity: %w", err)
	}
	*c.id = next
	return nil
}

// NewIdentity returns an identity without replicas for the given node ID and cluster.
func (c *Core) NewIdentity(mode, id, cluster string) *datadir.Identity {
	return &datadir.Identity{Version: c.Level(), Needs: c.Level().Release(), Node: id, Mode: mode, Log: c.Options.LogStore, Cluster: cluster,
		Groups: map[uint32]bool{}, GivenUp: map[uint32]bool{}}
}

// CurrentCluster returns the cluster ID in the identity, or "" if the node belongs to no cluster.
func (c *Core) CurrentCluster() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.id.Cluster
}

// RaiseLevel persists a higher feature level in the identity, before any data is written at that
// level. It does nothing if the node has left the given cluster, which is "" for a standalone node.
func (c *Core) RaiseLevel(cluster string, l rules.Level) error {
	if l <= c.Level() {
		return nil
	}
	before := c.Level()
	if err := c.UpdateIdentity(func(next *datadir.Identity) bool {
		next.Version, next.Needs = l, l.Release()
		return next.Cluster == cluster
	}); err != nil {
		return fmt.Errorf("record the feature level: %w", err)
	}
	c.mu.Lock()
	c.level.Store(int64(c.id.Version))
	c.mu.Unlock()
	c.Log.Info("feature level", "level", int(c.Level()), "before", int(before))
	return nil
}

// MembershipKey combines a node ID with the current cluster ID. The node ID alone is ambiguous,
// because a node keeps it when clusters merge.
func (c *Core) MembershipKey(id string) string { return id + " " + c.AdvertisedCluster() }

// Removed reports whether this node was removed from its cluster.
func (c *Core) Removed() bool {
	gone := c.removedKey.Load()
	return gone != nil && *gone == c.MembershipKey(c.ID())
}

// IsSuperseded reports whether another cluster serves in this node's place.
func (c *Core) IsSuperseded() bool { return c.superseded.Load() != nil }

// Refusal returns the error reply of a removed or superseded node, or "" if the node may serve.
func (c *Core) Refusal() string {
	if d := c.superseded.Load(); d != nil {
		return d.Reply()
	}
	if c.Removed() {
		return c.RemovedReply()
	}
	return ""
}

// RemovedReply returns the error reply of a removed node.
func (c *Core) RemovedReply() string {
	if c.ClusterMode() {
		return errRemoved
	}
	return errRemovedPlain
}

// CheckMayDiscard returns an error if this node is superseded, because it may hold the only copy of
// its data.
func (c *Core) CheckMayDiscard() error {
	if !c.IsSuperseded() {
		return nil
	}
	return fmt.Errorf("this node is not serving, and may have the only copy of its data: to "+
		"start it as a new node, stop it, delete %s and start it again", c.Options.Dir)
}

// TakeIdentity switches to an identity that is already on disk. A running node does so when it
// leaves its data behind to join another cluster.
func (c *Core) TakeIdentity(next *datadir.Identity) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*c.id = *next
	c.level.Store(int64(next.Version))
}

// SetID changes the value that ID returns. It does not change the stored identity.
func (c *Core) SetID(id string) { c.nodeID.Store(&id) }

// AdvertisedCluster returns the cluster ID that this node presents to its peers, or "" if it has
// none. It takes no lock, and follows the stored identity with a short delay.
func (c *Core) AdvertisedCluster() string { return *c.clusterID.Load() }

// SetClusterID changes the cluster ID that this node presents to its peers.
func (c *Core) SetClusterID(id string) { c.clusterID.Store(&id) }

// JoinFailure returns why the last attempt to form or join a cluster failed, or nil.
func (c *Core) JoinFailure() *string { return c.joinFailure.Load() }

// SetJoinFailure records why an attempt to form or join a cluster failed.
func (c *Core) SetJoinFailure(reason string) { c.joinFailure.Store(&reason) }

// EnterRemoved records that the current cluster has removed the node with the given ID. It reports
// whether this is new information.
func (c *Core) EnterRemoved(id string) bool {
	key := c.MembershipKey(id)
	before := c.removedKey.Swap(&key)
	return before == nil || *before != key
}

// SupersededBy returns the cluster that serves instead of this node, or nil.
func (c *Core) SupersededBy() *Supersession { return c.superseded.Load() }

// SetSuperseded restores the record that was read from disk, which may be nil.
func (c *Core) SetSuperseded(d *Supersession) { c.superseded.Store(d) }

// EnterSuperseded marks the node as superseded. It returns false if the node already was.
func (c *Core) EnterSuperseded(d *Supersession) bool { return c.superseded.CompareAndSwap(nil, d) }

// Supersession identifies the cluster that serves instead of this node.
type Supersession struct {
	Cluster string `json:"cluster"`
	At      string `json:"at"` // The client address of one of its members.
	// Superseded is true if that cluster was recovered from this node's cluster. Otherwise, this
	// node started as a new node at the address of one of its members.
	Superseded bool `json:"superseded,omitempty"`
}

// Reply returns the error reply for clients.
func (d *Supersession) Reply() string {
	if d.Superseded {
		return "CLUSTERDOWN This node's cluster was recovered without it and now runs at " + d.At + ". If no data is missing there, delete this node's data so that it can join that cluster"
	}
	return "CLUSTERDOWN This node started as a new node at the address of a member of the cluster at " + d.At + ", and has keys of its own. If you do not need them, " +
		"delete its data so that it can join that cluster"
}
