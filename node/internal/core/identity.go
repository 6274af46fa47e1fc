package core

import (
	"fmt"
	"maps"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/rules"
)

// Who this node is, and to whom it belongs. The identity stands in a file of its own (datadir.Identity), which is written before
// anything follows from it. Whether the node still is what it says there, others may know better: they may have removed it, or have put
// another one in its place.

// Identity returns the node's identity as it is now. To change what it returns changes nothing: see update.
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

// UpdateIdentity changes the node's identity, on the disk first: after an error it is as it was. change gets a copy, and returns false if
// there is nothing to write. The lock is held: it must neither wait nor ask for the identity.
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

// NewIdentity returns the identity that this node is about to have, in a cluster and under an ID that it has there. It has no replica yet.
func (c *Core) NewIdentity(mode, id, cluster string) *datadir.Identity {
	return &datadir.Identity{Version: c.Level(), Needs: c.Level().Release(), Node: id, Mode: mode, Log: c.Options.LogStore, Cluster: cluster,
		Groups: map[uint32]bool{}, GivenUp: map[uint32]bool{}}
}

// CurrentCluster returns the cluster to which this node belongs by its identity, "" if it belongs to none.
func (c *Core) CurrentCluster() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.id.Cluster
}

// RaiseLevel writes a higher level into the node's identity, before anything is written by it.
func (c *Core) RaiseLevel(l rules.Level) error {
	if l <= c.Level() {
		return nil
	}
	before := c.Level()
	if err := c.UpdateIdentity(func(next *datadir.Identity) bool {
		next.Version, next.Needs = l, l.Release()
		return true
	}); err != nil {
		return fmt.Errorf("record the feature level: %w", err)
	}
	c.level.Store(int64(l))
	c.Log.Info("feature level", "level", int(l), "before", int(before))
	return nil
}

// MembershipKey names a node as one of this node's cluster: it may leave with its ID (merge.go).
func (c *Core) MembershipKey(id string) string { return id + " " + c.AdvertisedCluster() }

// Removed reports whether this node was removed from its cluster.
func (c *Core) Removed() bool {
	gone := c.expelled.Load()
	return gone != nil && *gone == c.MembershipKey(c.ID())
}

// IsSuperseded reports whether another cluster serves in this node's place.
func (c *Core) IsSuperseded() bool { return c.superseded.Load() != nil }

// Refusal returns the error reply of a node that serves nobody any more, "" if it may.
func (c *Core) Refusal() string {
	if d := c.superseded.Load(); d != nil {
		return d.Reply()
	}
	if c.Removed() {
		return c.RemovedReply()
	}
	return ""
}

// RemovedReply returns the reply to commands at this node once it was removed.
func (c *Core) RemovedReply() string {
	if c.ClusterMode() {
		return errRemoved
	}
	return errRemovedPlain
}

// CheckMayDiscard returns an error if this node is displaced: nobody else may have its data.
func (c *Core) CheckMayDiscard() error {
	if !c.IsSuperseded() {
		return nil
	}
	return fmt.Errorf("this node is not serving, and may have the only copy of its data: to "+
		"start it as a new node, stop it, delete %s and start it again", c.Options.Dir)
}

// TakeIdentity has the node be another one from now on, by an identity that is on the disk already.
func (c *Core) TakeIdentity(next *datadir.Identity) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*c.id = *next
}

// SetID changes the value that ID returns. It does not change the stored identity.
func (c *Core) SetID(id string) { c.nodeID.Store(&id) }

// AdvertisedCluster returns the cluster ID that this node presents to its peers, or "" if it has
// none. It takes no lock, and follows the stored identity with a short delay.
func (c *Core) AdvertisedCluster() string { return *c.clusterID.Load() }

// SetClusterID changes the cluster ID that this node presents to its peers.
func (c *Core) SetClusterID(id string) { c.clusterID.Store(&id) }

// JoinFailure returns why the last attempt to form or join a cluster failed, or nil.
func (c *Core) JoinFailure() *string { return c.waiting.Load() }

// SetJoinFailure records why an attempt to form or join a cluster failed.
func (c *Core) SetJoinFailure(reason string) { c.waiting.Store(&reason) }

// EnterRemoved records that the current cluster has removed the node with the given ID. It reports
// whether this is new information.
func (c *Core) EnterRemoved(id string) bool {
	key := c.MembershipKey(id)
	before := c.expelled.Swap(&key)
	return before == nil || *before != key
}

// SupersededBy returns the cluster that serves instead of this node, or nil.
func (c *Core) SupersededBy() *Supersession { return c.superseded.Load() }

// SetSuperseded restores the record that was read from disk, which may be nil.
func (c *Core) SetSuperseded(d *Supersession) { c.superseded.Store(d) }

// EnterSuperseded marks the node as superseded. It returns false if the node already was.
func (c *Core) EnterSuperseded(d *Supersession) bool { return c.superseded.CompareAndSwap(nil, d) }

// Supersession says who serves instead of this node.
type Supersession struct {
	Cluster string `json:"cluster"`
	At      string `json:"at"` // one of its members, for clients
	// Superseded says that the cluster was recovered from that of this node; else this node has begun anew at the address of one of
	// its members.
	Superseded bool `json:"superseded,omitempty"`
}

// Reply returns the error that clients get.
func (d *Supersession) Reply() string {
	if d.Superseded {
		return "CLUSTERDOWN This node's cluster was recovered without it and now runs at " + d.At + ". If no data is missing there, delete this node's data so that it can join that cluster"
	}
	return "CLUSTERDOWN This node started as a new node at the address of a member of the cluster at " + d.At + ", and has keys of its own. If you do not need them, " +
		"delete its data so that it can join that cluster"
}
