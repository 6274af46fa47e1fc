package membership

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// This file implements the commands that take replicas away from a node or reassign it: CLUSTER
// FORGET, RESET and REPLICATE, and the draining and replacement of nodes.
//
// Removal starts with a change of the placement in the slot map. A node keeps an unassigned
// replica, with its vote and its log, until the shard's leader has replaced it, because
// acknowledged writes may be on no other disk. Only then is the replica deleted, and it never
// returns (see core.Replicas.Forget). A leaving node is removed from the map when it has no
// replicas left.

// Removal removes nodes from the cluster, whether they are running or lost.
type Removal struct {
	n         core.MapWriter
	replicas  *core.Replicas
	leaders   *core.Leaders
	join      removalJoin
	placement removalPlacement
	status    removalStatus

	memberRemoval memberRemoval
	// The peers' addresses when this node was removed in plain mode. The map is immutable.
	staying   atomic.Pointer[map[string]string]
	resetting atomic.Bool // CLUSTER RESET is running.
	// This node is being removed while it runs, in plain mode.
	leaves    atomic.Bool
	dismissed atomic.Bool // It has closed its clients' connections for that reason.
}

// The methods of other parts that Removal calls.
type (
	removalJoin interface {
		callOffMeetings()
		joinAnew(ctx context.Context, cluster string, addrs []string, replica bool) error
		restart(next *datadir.Identity) error
	}
	removalPlacement interface {
		Redundancy() placement.Redundancy
	}
	removalStatus interface {
		State(ctx context.Context) *placement.State
		GroupStats(ctx context.Context, m *slots.Map) map[uint32]*placement.LeaderStats
	}
)

// NewRemoval returns the Removal of a node.
func NewRemoval(n core.MapWriter, replicas *core.Replicas, leaders *core.Leaders,
	join removalJoin, placement removalPlacement, status removalStatus) Removal {
	return Removal{n: n, replicas: replicas, leaders: leaders, join: join,
		placement: placement, status: status,
		memberRemoval: memberRemoval{found: make(chan struct{})}}
}

// RegisterServices registers this part's handlers on the peer port.
func (rm *Removal) RegisterServices() {
	rm.n.Mux.HandleInline(core.SvcMember, rm.serveMember)
	if rm.n.ClusterMode() {
		rm.n.Mux.HandleInline(core.SvcGone, rm.serveGone)
	}
	if !rm.n.ClusterMode() {
		rm.n.Mux.Handle(core.SvcRemoved, rm.serveRemoved)
	}
}

// serveMember tells the calling node whether its replica is still a Raft member of a shard. The
// request names the shard and the replica's incarnation (life). The reply is 1 for a member and 0
// otherwise. It is empty if this node cannot tell, because it is not the shard's serving leader.
func (rm *Removal) serveMember(from string, req, dst []byte) []byte {
	if len(req) != 4 {
		return dst
	}
	group, life := slots.GroupAndLife(binary.BigEndian.Uint32(req))
	if m := rm.n.Map(); m.Groups[group] == nil && group <= m.Last {
		return append(dst, 0) // The group was deleted.
	}
	r := rm.n.Replica(group)
	if r == nil || r.Serving() == 0 {
		return dst
	}
	if r.MayCountOn(slots.ServerID(from, life)) {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// ReleasedGroups reports, for each local replica that the map no longer assigns to this node,
// whether its shard has released it.
func (rm *Removal) ReleasedGroups(m *slots.Map) map[uint32]bool {
	free, self := map[uint32]bool{}, rm.n.Identity()
	for id := range self.Groups {
		if id != core.ControlGroup && !rm.replicas.ShouldHave(&self, m, id) {
			free[id] = rm.isReleased(m, id, self.Life(id))
		}
	}
	return free
}

// isReleased reports whether a shard no longer needs the local replica, which the map has already
// unassigned. It asks the shard's leader, unless the shard was deleted.
//
// In plain mode, every node has a replica of the first shard and of the control group. These need
// no question either, because the order is reversed for them: the map drops a node only after it
// has lost its vote (see advanceRemoval in package placement).
func (rm *Removal) isReleased(m *slots.Map, group uint32, life int) bool {
	mg := m.Groups[group]
	if rm.n.IsFirstShard(group) || group == core.ControlGroup && !rm.n.ClusterMode() || mg == nil && m.Cluster != "" {
		return true
	}
	leader := ""
	if mg != nil {
		leader = mg.Leader
	}
	if g := rm.n.Groups()[group]; g != nil {
		if now, _ := g.Leader(); now != "" { // A removed replica hears from no leader.
			leader = now
		}
	}
	if leader == rm.n.ID() {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), rm.n.Allowing(2*core.ReconcileInterval))
	defer cancel()
	question := binary.BigEndian.AppendUint32(nil, slots.GroupNumber(group, life))
	others := rm.othersKnown()
	ask := func(id string) (free, said bool) {
		answer, err := rm.n.Mux.Call(ctx, id, others[id], core.SvcMember, question)
		said = err == nil && len(answer) == 1
		return said && answer[0] == 0, said
	}
	if others[leader] != "" {
		if free, said := ask(leader); said {
			return free
		}
	}
	for id := range others { // The local map may be stale, and another node may lead.
		if id != leader && rm.n.Mux.Up(id) {
			if free, said := ask(id); said {
				return free
			}
		}
	}
	return false
}

// ErrServesSlots means that a node cannot be forgotten because it is the primary for slots.
var ErrServesSlots = errors.New("the node serves slots: move them to other nodes first")

// Forget implements CLUSTER FORGET. The node keeps its replicas until they have moved to other
// nodes. If drain is set, it may be the primary for slots, which then move too.
func (rm *Removal) Forget(ctx context.Context, id string, drain bool) error {
	if err := rm.n.CheckSlotMoves(); err != nil {
		return err
	}
	m := rm.n.Map()
	node := m.Nodes[id]
	if node == nil && slices.Contains(m.Gone, id) {
		return nil // The command was also sent to other nodes.
	}
	if node != nil && !drain && !node.Failed && !node.Leaving {
		for gid, g := range m.Groups {
			if g.Preferred == id && len(m.RangesOf(gid)) > 0 {
				return ErrServesSlots
			}
		}
	}
	return rm.vacate(ctx, &slots.Leave{Node: id})
}

// Replace removes the node dead and gives its replicas, leaderships and role to the node by. The
// old node may be down. It keeps its votes until the new one has the data.
func (rm *Removal) Replace(ctx context.Context, dead, by string) error {
	if by == "" || rm.n.Map().Nodes[by] == nil {
		return core.ErrUnknownNode
	}
	return rm.vacate(ctx, &slots.Leave{Node: dead, By: by})
}

// Drain moves a node's leaderships and replicas to other nodes. The node stays in the cluster
// without any until Resume is called.
func (rm *Removal) Drain(ctx context.Context, id string) error {
	return rm.vacate(ctx, &slots.Leave{Node: id, Keep: true})
}

// Resume lets a drained or leaving node receive replicas again.
func (rm *Removal) Resume(ctx context.Context, id string) error {
	if err := rm.n.CheckSlotMoves(); err != nil {
		return err
	}
	if rm.n.Map().Nodes[id] == nil {
		return core.ErrUnknownNode
	}
	return rm.n.ProposeRetry(ctx, slots.Change{Leave: &slots.Leave{Node: id, Stay: true}})
}

// vacate moves all replicas off a node and waits until it is drained or removed. If ctx ends first,
// the operation continues in the background.
func (rm *Removal) vacate(ctx context.Context, l *slots.Leave) error {
	if err := rm.n.CheckSlotMoves(); err != nil {
		return err
	}
	m := rm.n.Map()
	if m.Nodes[l.Node] == nil {
		return core.ErrUnknownNode
	}
	if !rm.n.ClusterMode() {
		if l.OneServer = true; l.Keep && !rules.OrFirst(m.Level).Has(rules.Shards) {
			return fmt.Errorf("this server has feature level %d, but draining nodes requires %d", rules.OrFirst(m.Level), rules.Shards)
		}
		if err := rm.checkRemovable(m, l.Node); err != nil && l.By == "" {
			return err
		}
	}
	if err := rm.n.ProposeRetry(ctx, slots.Change{Leave: l}); err != nil {
		return err
	}
	if !core.Poll(ctx, func() bool {
		m := rm.n.Map()
		node := m.Nodes[l.Node]
		// A removed node may never receive the map that removes it.
		return node == nil || l.Keep && (node.Drained || rm.isDrainedPlain(ctx, m, l.Node)) || l.Node == rm.n.ID() && rm.n.Removed() || rm.n.Stopping()
	}) || rm.n.Stopping() {
		return fmt.Errorf("TRYAGAIN node %s is leaving: its replicas are still being copied to other nodes. %s", l.Node, rm.placement.Redundancy().Reason)
	}
	return nil
}

// isDrainedPlain reports whether a plain-mode node is fully drained: it has only a non-voting
// replica of the first shard, for its own clients.
func (rm *Removal) isDrainedPlain(ctx context.Context, m *slots.Map, id string) bool {
	g := rm.n.Replica(core.PlainGroup)
	if rm.n.ClusterMode() || g == nil || !placement.HasOnlyFirstShard(m, id) ||
		slices.ContainsFunc(g.Members(), func(s raft.Server) bool { return string(s.ID) == id && s.Suffrage == raft.Voter }) {
		return false
	}
	return !placement.NeedsNode(rm.status.GroupStats(ctx, m), m, id)
}

// ReplicateNode implements CLUSTER REPLICATE, which makes this node a replica of another.
func (rm *Removal) ReplicateNode(ctx context.Context, id string) error {
	if err := rm.n.CheckSlotMoves(); err != nil {
		return err
	}
	if err := rm.n.ConfirmMaster(ctx, id); err != nil {
		return err
	}
	if err := rm.n.ProposeRetry(ctx, slots.Change{Follow: &slots.Follow{Node: rm.n.ID(), Of: id}}); err != nil {
		return err
	}
	core.Poll(ctx, func() bool { self := rm.n.Map().Nodes[rm.n.ID()]; return self == nil || self.Of == id })
	return nil
}

// ErrMasterHasKeys means that a primary cannot be reset because it has keys.
var ErrMasterHasKeys = errors.New("the node is a master with keys")

// Reset implements CLUSTER RESET: this node leaves its cluster and continues alone, without slots
// or keys. It takes a new ID, because the cluster has recorded the old one as removed.
func (rm *Removal) Reset(ctx context.Context) error {
	rm.resetting.Store(true)
	defer rm.resetting.Store(false)
	rm.join.callOffMeetings()
	hears, cancel := context.WithTimeout(ctx, core.ElectionWait)
	core.Poll(hears, func() bool { return rm.n.Map().Cluster != "" || rm.n.Removed() || rm.n.Stopping() })
	cancel()
	m, removed := rm.n.Map(), rm.n.Removed()
	self := rm.n.Identity()
	if self.Cluster != "" && m.Cluster == "" && !removed {
		return errors.New("TRYAGAIN this node has not heard from its cluster yet")
	}
	for id, g := range rm.n.Groups() {
		if mg := m.Groups[id]; mg == nil || mg.Preferred != rm.n.ID() || m.Nodes[rm.n.ID()] == nil || removed {
			continue
		}
		keys := 0
		if g.View(func(mm *fsm.Machine) { keys = mm.Keyspace().Len() }); keys > 0 {
			return ErrMasterHasKeys
		}
	}
	switch {
	case removed || len(m.Nodes) == 1: // No shard needs this node any more.
	case m.Nodes[rm.n.ID()] != nil:
		// The cluster may have just removed it and stopped sending updates.
		if err := rm.Forget(ctx, rm.n.ID(), true); err != nil && !rm.n.Removed() {
			return err
		}
	default: // A new node has replaced this one.
		for id := range self.Groups {
			if id != core.ControlGroup && !core.Poll(ctx, func() bool { return rm.isReleased(rm.n.Map(), id, self.Life(id)) }) {
				return fmt.Errorf("TRYAGAIN this node is still a voter in shard %d", id)
			}
		}
	}
	// Take no slots. Otherwise, this node would acknowledge writes from clients of the old cluster,
	// and that cluster would never see them.
	return rm.beginAlone(datadir.NewID(), nil)
}

// beginAlone restarts this node as a single-node cluster with the given node ID and slots. The node
// must have left its cluster and have no keys.
func (rm *Removal) beginAlone(id string, own []slots.Range) error {
	defer rm.n.LockMembership()()
	self := rm.n.SelfFor("")
	self.ID = id
	alone, err := slots.Found(datadir.NewID(), []*slots.Node{&self}, 1)
	if err != nil {
		return err
	}
	alone.Level = rm.n.Level()
	alone.Slots, alone.Claimed = [len(alone.Slots)]uint32{}, true
	for _, r := range own {
		for slot := r.First; slot <= r.Last; slot++ {
			alone.Slots[slot] = slots.FirstGroup
		}
	}
	next := rm.n.NewIdentity("cluster", self.ID, alone.Cluster)
	next.Founding = alone.Image()
	return rm.join.restart(next)
}

// checkRemovable returns an error if a plain-mode server with several shards would have only two
// nodes with data left. Such a pair must stay available while its replica is down, and only the
// first shard guarantees that.
func (rm *Removal) checkRemovable(m *slots.Map, id string) error {
	if node := m.Nodes[id]; m.Sharded() && node != nil && !node.Witness && !node.Leaving && m.DataNodes(id) == 2 {
		return errors.New(migration.PairHasOneShard + `. Add another node first, or merge the shards with "quorate cluster shards 1". ` +
			"If a node is unreachable, the emptied shards remain for two minutes after the merge")
	}
	return nil
}
