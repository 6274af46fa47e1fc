package membership

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// Removal takes nodes out of the cluster: with their data given to others, or without if they are lost.
type Removal struct {
	n         core.MapWriter
	replicas  *core.Replicas
	leaders   *core.Leaders
	join      removalJoin
	placement removalPlacement
	status    removalStatus

	memberRemoval memberRemoval
	staying       atomic.Pointer[map[string]string] // where the others were when this node was removed from a server in plain mode. Never changed
	resetting     atomic.Bool                       // CLUSTER RESET runs
	leaves        atomic.Bool                       // in plain mode: this node is about to be removed, and is there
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

// How nodes leave a cluster, and replicas a node. The map says first where replicas are to be. A node that loses one keeps it, with
// its vote and its log, until the group's leader has another in its place: acknowledged writes may be on no other disk. Only
// then is it deleted, and it never comes back (forget.go). A node that leaves is removed from the map when the map gives it no
// replica any more.

func (rm *Removal) serveMember(from string, req, dst []byte) []byte {
	if len(req) != 4 {
		return dst
	}
	group, life := slots.GroupAndLife(binary.BigEndian.Uint32(req))
	if m := rm.n.Map(); m.Groups[group] == nil && group <= m.Last {
		return append(dst, 0) // the group was deleted
	}
	r := rm.n.Replica(group)
	if r == nil || r.Serving() == 0 {
		return dst
	}
	if slices.ContainsFunc(r.Members(), func(s raft.Server) bool { return string(s.ID) == slots.ServerID(from, life) }) {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// ReleasedGroups returns the groups that do without the replica of this node, of those that the map doesn't want here any more.
func (rm *Removal) ReleasedGroups(m *slots.Map) map[uint32]bool {
	free, self := map[uint32]bool{}, rm.n.Identity()
	for id := range self.Groups {
		if id != core.ControlGroup && !rm.replicas.ShouldHave(&self, m, id) {
			free[id] = rm.letsGo(m, id, self.Life(id))
		}
	}
	return free
}

// letsGo reports whether a group does without the replica of this node. One of a group that was deleted isn't needed.
func (rm *Removal) letsGo(m *slots.Map, group uint32, life int) bool {
	mg := m.Groups[group]
	if rm.n.IsFirstShard(group) || group == core.ControlGroup && !rm.n.ClusterMode() || mg == nil && m.Cluster != "" {
		return true
	}
	leader := ""
	if mg != nil {
		leader = mg.Leader
	}
	if g := rm.n.Groups()[group]; g != nil {
		if now, _ := g.Leader(); now != "" { // one that was removed hears of none
			leader = now
		}
	}
	if leader == rm.n.ID() {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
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
	for id := range others { // this node's map may be old: then another one leads
		if id != leader && rm.n.Mux.Up(id) {
			if free, said := ask(id); said {
				return free
			}
		}
	}
	return false
}

// ErrServesSlots says that a node can't be forgotten because it is the master of slots.
var ErrServesSlots = errors.New("the node serves slots: move them to other nodes first")

// Forget removes another node from the cluster: CLUSTER FORGET. Its replicas move to others first, and it keeps them until then.
// With drain it may be the master of slots, which go to others as well.
func (rm *Removal) Forget(ctx context.Context, id string, drain bool) error {
	if err := rm.n.CheckSlotMoves(); err != nil {
		return err
	}
	m := rm.n.Map()
	node := m.Nodes[id]
	if node == nil && slices.Contains(m.Gone, id) {
		return nil // the others were asked as well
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

// Replace has one node take the place of another, which is removed: it gets that one's replicas, its groups and its master. The other
// one may be down, and keeps its votes until the new one has the data.
func (rm *Removal) Replace(ctx context.Context, dead, by string) error {
	if by == "" || rm.n.Map().Nodes[by] == nil {
		return core.ErrUnknownNode
	}
	return rm.vacate(ctx, &slots.Leave{Node: dead, By: by})
}

// Drain has a node give up its leaderships and replicas, which others get first. It stays in the cluster without any until Resume.
func (rm *Removal) Drain(ctx context.Context, id string) error {
	return rm.vacate(ctx, &slots.Leave{Node: id, Keep: true})
}

// Resume has a node that was drained, or that is about to leave, get replicas again.
func (rm *Removal) Resume(ctx context.Context, id string) error {
	if err := rm.n.CheckSlotMoves(); err != nil {
		return err
	}
	if rm.n.Map().Nodes[id] == nil {
		return core.ErrUnknownNode
	}
	return rm.n.ProposeRetry(ctx, slots.Change{Leave: &slots.Leave{Node: id, Stay: true}})
}

// vacate has a node give up its replicas and waits until it has none, and is removed if it doesn't stay. If ctx ends earlier the
// cluster goes on with it.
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
		if err := rm.maySpare(m, l.Node); err != nil && l.By == "" {
			return err
		}
	}
	if err := rm.n.ProposeRetry(ctx, slots.Change{Leave: l}); err != nil {
		return err
	}
	if !core.Poll(ctx, func() bool {
		m := rm.n.Map()
		node := m.Nodes[l.Node]
		return node == nil || l.Keep && (node.Drained || rm.spares(ctx, m, l.Node)) || l.Node == rm.n.ID() && rm.n.Removed() || rm.n.Stopping() // who is removed may not hear it by the map
	}) || rm.n.Stopping() {
		return fmt.Errorf("TRYAGAIN node %s is leaving: its replicas are still being copied to other nodes. %s", l.Node, rm.placement.Redundancy().Reason)
	}
	return nil
}

// spares reports whether a server in plain mode does without a node that was drained: it has nothing but a copy of the first group's data
// for its own clients, without a vote.
func (rm *Removal) spares(ctx context.Context, m *slots.Map, id string) bool {
	g := rm.n.Replica(core.PlainGroup)
	if rm.n.ClusterMode() || g == nil || !placement.HasOnlyFirstShard(m, id) ||
		slices.ContainsFunc(g.Members(), func(s raft.Server) bool { return string(s.ID) == id && s.Suffrage == raft.Voter }) {
		return false
	}
	return !placement.NeedsNode(rm.status.GroupStats(ctx, m), m, id)
}

// ReplicateNode has this node be the replica of another one: CLUSTER REPLICATE.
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

// ErrMasterHasKeys says that a node with keys can't be reset.
var ErrMasterHasKeys = errors.New("the node is a master with keys")

// Reset has this node leave its cluster and be alone, without slots and keys: CLUSTER RESET. It gets a new ID, as the others
// know that the old one doesn't vote any more.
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
	case removed || len(m.Nodes) == 1: // groups did without this node before it was removed
	case m.Nodes[rm.n.ID()] != nil:
		if err := rm.Forget(ctx, rm.n.ID(), true); err != nil && !rm.n.Removed() { // others may just have removed it, and send it nothing any more
			return err
		}
	default: // another one has begun in its place
		for id := range self.Groups {
			if id != core.ControlGroup && !core.Poll(ctx, func() bool { return rm.letsGo(rm.n.Map(), id, self.Life(id)) }) {
				return fmt.Errorf("TRYAGAIN this node is still a voter in shard %d", id)
			}
		}
	}
	// Clients that know the old cluster may still write here: nobody would find what was acknowledged.
	return rm.beginAlone(datadir.NewID(), nil)
}

// beginAlone makes this node, which has left its cluster and has no keys, the only one of another, by an ID that it has there and with
// those slots alone.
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

// maySpare returns why a server in plain mode can't do without a node that is about to give up its replicas.
func (rm *Removal) maySpare(m *slots.Map, id string) error {
	if node := m.Nodes[id]; m.Sharded() && node != nil && !node.Witness && !node.Leaving && m.DataNodes(id) == 2 {
		return errors.New(migration.PairHasOneShard + `. Add another node first, or merge the shards with "quorate cluster shards 1"`)
	}
	return nil
}
