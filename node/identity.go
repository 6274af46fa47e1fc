package node

import (
	"fmt"
	"maps"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/rules"
)

// Who this node is, and to whom it belongs. The identity stands in a file of its own (datadir.Identity), which is written before
// anything follows from it. Whether the node still is what it says there, others may know better: they may have removed it, or have put
// another one in its place.

// identity returns the node's identity as it is now. To change what it returns changes nothing: see update.
func (c *core) identity() datadir.Identity {
	c.mu.Lock()
	defer c.mu.Unlock()
	return copyOf(c.id)
}

func copyOf(id *datadir.Identity) datadir.Identity {
	next := *id
	next.Groups, next.GivenUp, next.Lives = maps.Clone(id.Groups), maps.Clone(id.GivenUp), maps.Clone(id.Lives)
	return next
}

// update changes the node's identity, on the disk first: after an error it is as it was. change gets a copy, and returns false if
// there is nothing to write. The lock is held: it must neither wait nor ask for the identity.
func (c *core) update(change func(next *datadir.Identity) bool) error {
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

// another returns the identity that this node is about to have, in a cluster and under an ID that it has there. It has no replica yet.
func (c *core) another(mode, id, cluster string) *datadir.Identity {
	return &datadir.Identity{Version: c.Level(), Needs: c.Level().Release(), Node: id, Mode: mode, Log: c.opt.LogStore, Cluster: cluster,
		Groups: map[uint32]bool{}, GivenUp: map[uint32]bool{}}
}

// clusterNow returns the cluster to which this node belongs by its identity, "" if it belongs to none.
func (c *core) clusterNow() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.id.Cluster
}

// noteLevel writes a higher level into the node's identity, before anything is written by it.
func (c *core) noteLevel(l rules.Level) error {
	if l <= c.Level() {
		return nil
	}
	before := c.Level()
	if err := c.update(func(next *datadir.Identity) bool {
		next.Version, next.Needs = l, l.Release()
		return true
	}); err != nil {
		return fmt.Errorf("record the feature level: %w", err)
	}
	c.level.Store(int64(l))
	c.log.Info("feature level", "level", int(l), "before", int(before))
	return nil
}

// membership names a node as one of this node's cluster: it may leave with its ID (merge.go).
func (c *core) membership(id string) string { return id + " " + c.advertisedCluster() }

// removed reports whether this node was removed from its cluster.
func (c *core) removed() bool {
	gone := c.expelled.Load()
	return gone != nil && *gone == c.membership(c.ID())
}

// isDisplaced reports whether another cluster serves in this node's place.
func (c *core) isDisplaced() bool { return c.displaced.Load() != nil }

// refusesAll returns the error reply of a node that serves nobody any more, "" if it may.
func (c *core) refusesAll() string {
	if d := c.displaced.Load(); d != nil {
		return d.reply()
	}
	if c.removed() {
		return c.removedReply()
	}
	return ""
}

// removedReply returns the reply to commands at this node once it was removed.
func (c *core) removedReply() string {
	if c.clusterMode() {
		return errRemoved
	}
	return errRemovedPlain
}

// mayBeginAnew returns an error if this node is displaced: nobody else may have its data.
func (c *core) mayBeginAnew() error {
	if !c.isDisplaced() {
		return nil
	}
	return fmt.Errorf("this node is not serving, and may have the only copy of its data: to "+
		"start it as a new node, stop it, delete %s and start it again", c.opt.Dir)
}

// take has the node be another one from now on, by an identity that is on the disk already.
func (c *core) take(next *datadir.Identity) {
	c.mu.Lock()
	defer c.mu.Unlock()
	*c.id = *next
}

// setID changes the value that ID returns. It does not change the stored identity.
func (c *core) setID(id string) { c.nodeID.Store(&id) }

// advertisedCluster returns the cluster ID that this node presents to its peers, or "" if it has
// none. It takes no lock, and follows the stored identity with a short delay.
func (c *core) advertisedCluster() string { return *c.clusterID.Load() }

// setClusterID changes the cluster ID that this node presents to its peers.
func (c *core) setClusterID(id string) { c.clusterID.Store(&id) }

// joinFailure returns why the last attempt to form or join a cluster failed, or nil.
func (c *core) joinFailure() *string { return c.waiting.Load() }

// setJoinFailure records why an attempt to form or join a cluster failed.
func (c *core) setJoinFailure(reason string) { c.waiting.Store(&reason) }

// enterRemoved records that the current cluster has removed the node with the given ID. It reports
// whether this is new information.
func (c *core) enterRemoved(id string) bool {
	key := c.membership(id)
	before := c.expelled.Swap(&key)
	return before == nil || *before != key
}

// displacedBy returns the cluster that serves instead of this node, or nil.
func (c *core) displacedBy() *displacement { return c.displaced.Load() }

// setDisplaced restores the record that was read from disk, which may be nil.
func (c *core) setDisplaced(d *displacement) { c.displaced.Store(d) }

// enterDisplaced marks the node as superseded. It returns false if the node already was.
func (c *core) enterDisplaced(d *displacement) bool { return c.displaced.CompareAndSwap(nil, d) }
