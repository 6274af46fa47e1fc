package membership

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// This file permanently removes nodes in plain (non-cluster) mode: a witness (a voter without data)
// that stops monitoring (SENTINEL REMOVE), or dead nodes (SENTINEL RESET). The slot map first marks
// the node as leaving. The leaders of its Raft groups then demote it, the shard's leader removes
// its replica, and the control leader removes it from the map. Each acts on the current state, so
// the removal survives any failure.
//
// A node that was removed while it was down learns that from its peers and rejoins as a new node,
// which discards its data. That is safe: its peers hold every acknowledged write, because a
// majority of its own configuration removed its vote. A node that another has replaced at its address
// may still have votes. It is not told while a shard lacks a majority, whose recovery may need its data.

var (
	// ErrNodeThere means that a node cannot be removed because it is reachable.
	ErrNodeThere = errors.New("the node is reachable: only nodes that are down can be removed")
	errRemoving  = errors.New("TRYAGAIN this is taking longer than expected: the node will be " +
		"removed as soon as a majority of the other nodes responds")
)

// RemoveMember permanently removes a plain-mode member that is down, or this node if it is a
// Sentinel. The removal may continue after an error.
func (rm *Removal) RemoveMember(ctx context.Context, id string) error {
	m := rm.n.Map()
	node := m.Nodes[id]
	switch {
	case !rm.n.PlainCluster():
		return errors.New("this is not a multi-node server in plain mode")
	case node == nil:
		return nil
	case !rules.OrFirst(m.Level).Has(rules.MovesSlots):
		return fmt.Errorf("this server has feature level %d, but removing nodes requires %d", rules.OrFirst(m.Level), rules.MovesSlots)
	case id == rm.n.ID() && !node.Sentinel(), id != rm.n.ID() && (!node.Failed || rm.n.Mux.Up(id)):
		return ErrNodeThere
	}
	if err := rm.checkRemovable(m, id); err != nil {
		return err
	}
	var err error
	if !core.Poll(ctx, func() bool {
		err = rm.n.Propose(ctx, slots.Change{Leave: &slots.Leave{Node: id, OneServer: true}})
		return err == nil || slots.StaleTerm(err) != nil || rm.n.Map().Nodes[id] == nil || rm.n.Stopping()
	}) {
		return errors.Join(errRemoving, err)
	}
	if stale := slots.StaleTerm(err); stale != nil {
		return stale
	}
	if !core.Poll(ctx, func() bool { return rm.removed(ctx, id) || rm.n.Stopping() }) {
		return errRemoving
	}
	return nil
}

// removed reports whether a node was removed, according to this node or any peer. A leaving node
// does not receive the final map.
func (rm *Removal) removed(ctx context.Context, id string) bool {
	if rm.isGone(rm.n.Map(), id) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, rm.n.Allowing(time.Second))
	defer cancel()
	for other, addr := range rm.othersKnown() {
		gone := false
		if other != id && rm.n.Call(ctx, other, addr, core.SvcRemoved, id, &gone) == nil && gone {
			return true
		}
	}
	return false
}

// othersKnown returns the last known addresses of the other nodes, by ID. It includes the control
// group's members, because a restarted node has no slot map until it hears from a leader.
func (rm *Removal) othersKnown() map[string]string {
	known := map[string]string{}
	if c := rm.n.Control(); c != nil {
		for _, s := range c.Members() {
			known[string(s.ID)] = string(s.Address)
		}
	}
	for id, node := range rm.n.Map().Nodes {
		known[id] = node.PeerAddr()
	}
	delete(known, rm.n.ID())
	return known
}

// serveRemoved implements core.SvcRemoved. Removal is permanent, so a positive answer is correct
// even from a stale map.
func (rm *Removal) serveRemoved(ctx context.Context, from string, req []byte) ([]byte, error) {
	var id string
	if err := json.Unmarshal(req, &id); err != nil {
		return nil, err
	}
	gone := rm.isGone(rm.n.Map(), id)
	if gone && from == id { // It will discard its data.
		gone = !slices.ContainsFunc(rm.status.State(ctx).Groups, func(g placement.GroupState) bool { return g.NoMajorityMs != 0 })
	}
	return json.Marshal(gone)
}

// joinAgain is the timeout for detecting a removal and rejoining.
const joinAgain = 5 * time.Second

// MemberRemoved returns a channel that is closed when this node was removed and its process must
// react. A witness process starts a new node, and with Options.EndsRemoved the process exits.
func (rm *Removal) MemberRemoved() <-chan struct{} { return rm.memberRemoval.found }

// ends signals the process to exit after a removal if it is configured to, and reports whether it
// did. The removal that is part of resetting this node, as with CLUSTER RESET, does not count.
func (rm *Removal) ends() bool {
	if rm.n.Options.EndsRemoved == nil || !rm.n.Options.EndsRemoved() || rm.resetting.Load() {
		return false
	}
	rm.memberRemoval.once.Do(func() { close(rm.memberRemoval.found) })
	return true
}

// memberRemoval tracks this node's own removal.
type memberRemoval struct {
	asking atomic.Bool
	once   sync.Once
	found  chan struct{}
}

// RejoinIfRemoved asks the peers whether this node was removed. It is called while the node has no
// leader or is leaving. A node that was removed while it was down rejoins as a new node of the same
// kind, unless its process is configured to exit. One that was running stops serving.
func (rm *Removal) RejoinIfRemoved() {
	if !rm.n.PlainCluster() || !rm.memberRemoval.asking.CompareAndSwap(false, true) {
		return
	}
	defer rm.memberRemoval.asking.Store(false)
	ctx, cancel := context.WithTimeout(context.Background(), joinAgain)
	defer cancel()
	if id := rm.n.ID(); rm.n.Removed() || !rm.removed(ctx, id) || id != rm.n.ID() {
		return
	}
	if id := rm.n.ID(); !rm.n.Options.Witness && rm.takenOut(id) {
		rm.noteGone(id) // It was running when it was removed, so it stops serving.
		return
	}
	if rm.ends() {
		return
	}
	rm.n.Log.Warn("this node was removed while it was down: rejoining as a new node", "node", rm.n.ID())
	if rm.n.Options.Witness {
		rm.memberRemoval.once.Do(func() { close(rm.memberRemoval.found) })
		return
	}
	// A node that has no quorate-initial-nodes (Options.Cluster) rejoins in the role of a replica,
	// even if it was the primary, because another node has led in the meantime.
	if err := rm.join.joinAnew(ctx, rm.n.AdvertisedCluster(), slices.Collect(maps.Values(rm.othersKnown())), !rm.n.Options.Cluster); err != nil && !rm.n.Stopping() {
		rm.n.Log.Warn("the other nodes have not accepted this node yet", "reason", err)
	}
}

// Rejoin makes this removed node join its former cluster as a new replica. REPLICAOF calls it. If
// the node no longer knows any peers, it uses the addresses that it saved at its removal (staying).
func (rm *Removal) Rejoin(ctx context.Context) error {
	known := rm.othersKnown()
	if before := rm.staying.Load(); len(known) == 0 && before != nil {
		known = *before
	}
	return rm.join.joinAnew(ctx, rm.n.AdvertisedCluster(), slices.Collect(maps.Values(known)), true)
}
