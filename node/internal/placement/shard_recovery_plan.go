package placement

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// This file lists shards without a majority for the operator, and checks the preconditions of a
// recovery ("regroup" in names). A recovery makes the newest surviving replica the shard's only
// Raft member, under a new member ID, its next "incarnation" (shard_recovery.go). Writes that this
// replica lacks are lost.
//
// The check asks every node for its replicas, because the slot map does not know which disks are
// lost. A shard counts as lost only if the responding voters are not a majority of the newest
// replica's configuration, and the others have failed, were removed, or have lost their replica.

// LostGroup is a shard that has no leader or is about to lose it.
type LostGroup struct {
	Group  uint32        `json:"group"`
	Slots  []slots.Range `json:"slots"`
	Voters int           `json:"voters"`
	// Addresses of the missing voters, or IDs of those no longer in the cluster.
	Missing []string `json:"missing"`
	// Node has the newest surviving replica. It is empty if there is none.
	Node    string `json:"node"`
	Address string `json:"address"`
	Keys    int    `json:"keys"`       // Keys in that replica.
	Written int64  `json:"written_ms"` // Unix time of its last applied write, or 0.
	// Under is set while recovery from Node is in progress.
	Under bool `json:"under_way"`
	// Reason explains why the shard cannot be recovered now, because it may still elect a leader.
	// It is empty if recovery is possible.
	Reason string `json:"reason"`

	life int // The replica's incarnation.
}

// copyReport describes one replica in the response to core.SvcRegroup.
type copyReport struct {
	Group   uint32   `json:"group"`
	Replica string   `json:"replica"` // slots.ServerID.
	Leader  string   `json:"leader"`  // The leader that it has contact with.
	Voters  []string `json:"voters"`
	Term    uint64   `json:"term"` // The term of its last entry.
	Index   uint64   `json:"index"`
	Keys    int      `json:"keys"`
	Written int64    `json:"written"`
	Opening bool     `json:"opening"` // If set, the other fields are not known yet.

	node string // The reporting node.
}

// copies describes the local shard replicas.
func (p *Placement) copies() []copyReport {
	all := []copyReport{}
	groups := p.n.Groups()
	for id := range p.n.Identity().Groups {
		if id != core.ControlGroup && groups[id] == nil {
			all = append(all, copyReport{Group: id, Opening: true})
		}
	}
	for id, g := range groups {
		c := copyReport{Group: id, Replica: g.Self(), Leader: g.HearsLeader(), Voters: core.VoterIDs(g.Members()), Opening: g.Startup.Absent()}
		c.Term, c.Index = g.LastEntry()
		g.View(func(m *fsm.Machine) { c.Keys, c.Written = m.Keyspace().Len(), m.Now() })
		all = append(all, c)
	}
	return all
}

// copiesLeft holds the replicas of all responding nodes, by shard.
type copiesLeft struct {
	of       map[uint32][]copyReport
	answered map[string]bool // By node.
}

// allCopies asks all nodes for their replicas.
func (p *Placement) allCopies(ctx context.Context, m *slots.Map) copiesLeft {
	ctx, cancel := context.WithTimeout(ctx, p.n.Options.NodeTimeout)
	defer cancel()
	all := copiesLeft{map[uint32][]copyReport{}, map[string]bool{}}
	var mu sync.Mutex // Guards all.
	var wg sync.WaitGroup
	for _, id := range m.NodeIDs() {
		wg.Go(func() { // Bounded by ctx and awaited below.
			var has []copyReport
			if id == p.n.ID() {
				has = p.copies()
			} else if p.n.Call(ctx, id, m.Nodes[id].PeerAddr(), core.SvcRegroup, struct{}{}, &has) != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			all.answered[id] = true
			for _, c := range has {
				c.node = id
				all.of[c.Group] = append(all.of[c.Group], c)
			}
		})
	}
	wg.Wait()
	return all
}

// mayRegroup returns the newest slot map, or an error if shards cannot be recovered now.
func (p *Placement) mayRegroup(ctx context.Context) (*slots.Map, error) {
	ctx, cancel := context.WithTimeout(ctx, p.n.Options.NodeTimeout)
	defer cancel()
	if !core.Poll(ctx, func() bool {
		version, ok := p.n.NewestVersion(ctx)
		return ok && core.Poll(ctx, func() bool { return p.n.Map().Version >= version })
	}) {
		return nil, errors.New("the cluster itself has no majority. If that majority is permanently lost, stop all " +
			`remaining nodes and run "quorate recover" to create a new cluster from their data`)
	}
	m := p.n.Map()
	if l := rules.OrFirst(m.Level); !l.Has(rules.RecoversGroups) {
		return nil, fmt.Errorf("this cluster has feature level %d, but recovering individual shards "+
			"requires %d: the level rises when all nodes run release %s or later",
			l, rules.RecoversGroups, rules.RecoversGroups.Release())
	}
	return m, nil
}

// LostGroups returns the shards without a leader, and the replicas from which they could be
// recovered.
func (p *Placement) LostGroups(ctx context.Context) ([]LostGroup, error) {
	m, err := p.mayRegroup(ctx)
	if err != nil {
		return nil, err
	}
	lost, left := []LostGroup{}, p.allCopies(ctx, m)
	for _, id := range m.GroupIDs() {
		if p.n.IsFirstShard(id) {
			continue // In plain mode, this shard has the same voters as the control group.
		}
		if l := lostGroup(m, m.Groups[id], left); l != nil {
			lost = append(lost, *l)
		}
	}
	return lost, nil
}

// lostGroup evaluates a shard's surviving replicas. It returns nil if the shard has a leader and a
// majority.
func lostGroup(m *slots.Map, mg *slots.Group, left copiesLeft) *LostGroup {
	l := &LostGroup{Group: mg.ID, Slots: orNone(m.RangesOf(mg.ID)), Missing: []string{}}
	var best *copyReport
	has, led := map[string]bool{}, false
	for i := range left.of[mg.ID] {
		c := &left.of[mg.ID][i]
		// The leader of a replica from before an earlier recovery does not count.
		led = led || c.Leader != "" && !m.Superseded(mg.ID, c.Term)
		switch {
		case c.Opening:
			l.Reason = m.Nodes[c.node].Addr() + " is still loading its replica. If it does not finish, restart it"
		case c.Index > 0:
			has[c.Replica] = true
			if best == nil || cmp.Or(cmp.Compare(c.Term, best.Term), cmp.Compare(c.Index, best.Index)) > 0 {
				best = c
			}
		}
	}
	voters := mg.Servers()
	if best != nil {
		voters = best.Voters // A replacement node in the map has no vote yet.
		l.Node, l.Address, l.Keys, l.Written, l.life = best.node, m.Nodes[best.node].Addr(), best.Keys, best.Written, slots.LifeOf(best.Replica)
		// A recovery is in progress if the map has an incarnation that the node has yet to open.
		life, ok := mg.GoesOnAs(best.node)
		l.Under = ok && l.life < life
	}
	l.Voters = len(voters)
	for _, server := range voters {
		id := slots.NodeOf(server)
		switch node := m.Nodes[id]; {
		case has[server]:
		case node == nil:
			l.Missing = append(l.Missing, id)
		default:
			l.Missing = append(l.Missing, node.Addr())
			if !node.Failed && !left.answered[id] {
				l.Reason = node.Addr() + " responded a moment ago"
			}
		}
	}
	switch {
	case 2*len(l.Missing) < l.Voters && led:
		return nil
	case 2*len(l.Missing) < l.Voters:
		l.Reason = "most of its replicas are on running nodes and are electing a primary"
	case led && l.Reason == "": // An isolated leader continues until the silence timeout.
		l.Reason = "its primary is still waiting for the missing replicas"
	}
	return l
}

// Regroup recovers a shard without a majority from the replica on node, which must be the newest
// survivor. If node is empty, there must be no survivor, and the slots become available again
// without their keys.
func (p *Placement) Regroup(ctx context.Context, group uint32, node string) error {
	for try := 1; ; try++ {
		m, err := p.mayRegroup(ctx)
		if err != nil {
			return err
		}
		mg := m.Groups[group]
		if mg == nil {
			return fmt.Errorf("no group %d", group)
		}
		if p.n.IsFirstShard(group) {
			return fmt.Errorf("shard %d has replicas on all nodes: start the missing nodes", group)
		}
		lost := lostGroup(m, mg, p.allCopies(ctx, m))
		switch {
		case lost == nil:
			return fmt.Errorf("shard %d has a majority", group)
		case lost.Reason != "":
			return fmt.Errorf("TRYAGAIN shard %d may regain its majority: %s", group, lost.Reason)
		case lost.Node == "" && node != "":
			return fmt.Errorf("no replica of shard %d is left", group)
		case lost.Node != node:
			return fmt.Errorf("the newest remaining replica of shard %d is on node %s", group, lost.Node)
		case lost.Under:
			return nil
		}
		p.n.Log.Warn("an operator is recovering a shard that has lost its majority", "group", group, "from", cmp.Or(lost.Address, "nothing"), "missing", strings.Join(lost.Missing, " "))
		err = p.n.Propose(ctx, slots.Change{Regroup: &slots.Regroup{Group: group, Map: m.Version, Node: node, Life: lost.life}})
		if !errors.Is(err, slots.ErrChanged) || try == 5 {
			return err
		}
		if !retry.Sleep(ctx, core.ReconcileInterval) {
			return err
		}
	}
}
