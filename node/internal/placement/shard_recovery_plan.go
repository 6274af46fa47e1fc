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

// What an operator sees of groups without a majority, and what is checked before one goes on from the replica that is left. All
// nodes are asked what they have: the map doesn't know whose disk is lost. A group counts as lost only if its voters that answer are no
// majority of those that the newest replica names, and the map says of the others that they have failed or are none any more.

// LostGroup is a group without a leader, or about to be.
type LostGroup struct {
	Group   uint32        `json:"group"`
	Slots   []slots.Range `json:"slots"`
	Voters  int           `json:"voters"`
	Missing []string      `json:"missing"` // addresses of the nodes that have the other voters, or IDs of those that are no members any more
	// Node has the replica that the group can go on from, the newest one. "": none is left.
	Node    string `json:"node"`
	Address string `json:"address"`
	Keys    int    `json:"keys"`       // that it has
	Written int64  `json:"written_ms"` // Unix time of the last write that it has applied; 0: none
	// Under is set while the group is about to go on from Node.
	Under bool `json:"under_way"`
	// Reason says why the group can't go on from what is left, "" if it can: it may still elect a leader.
	Reason string `json:"reason"`

	life int // of the replica
}

// copyReport is what a node has of a group: svcRegroup.
type copyReport struct {
	Group   uint32   `json:"group"`
	Replica string   `json:"replica"` // slots.ServerID
	Leader  string   `json:"leader"`  // that it hears
	Voters  []string `json:"voters"`
	Term    uint64   `json:"term"` // of the last entry
	Index   uint64   `json:"index"`
	Keys    int      `json:"keys"`
	Written int64    `json:"written"`
	Opening bool     `json:"opening"` // the rest isn't known yet

	node string // that has said it
}

// copies returns what this node has of the data groups.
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

// copiesLeft is what the nodes that answer have, by group.
type copiesLeft struct {
	of       map[uint32][]copyReport
	answered map[string]bool // by node
}

// allCopies asks all nodes what they have.
func (p *Placement) allCopies(ctx context.Context, m *slots.Map) copiesLeft {
	ctx, cancel := context.WithTimeout(ctx, p.n.Options.NodeTimeout)
	defer cancel()
	all := copiesLeft{map[uint32][]copyReport{}, map[string]bool{}}
	var mu sync.Mutex // guards all
	var wg sync.WaitGroup
	for _, id := range m.NodeIDs() {
		wg.Go(func() { // ends with the answer or ctx; waited for below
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

// mayRegroup returns the newest map, or why single groups can't be recovered now.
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

// LostGroups returns the groups without a leader, and what they could go on from.
func (p *Placement) LostGroups(ctx context.Context) ([]LostGroup, error) {
	m, err := p.mayRegroup(ctx)
	if err != nil {
		return nil, err
	}
	lost, left := []LostGroup{}, p.allCopies(ctx, m)
	for _, id := range m.GroupIDs() {
		if p.n.IsFirstShard(id) {
			continue // it has a majority where the slot map has one
		}
		if l := lostGroup(m, m.Groups[id], left); l != nil {
			lost = append(lost, *l)
		}
	}
	return lost, nil
}

// lostGroup judges a group by what is left of it, nil if it has a leader and a majority. It is a pure function.
func lostGroup(m *slots.Map, mg *slots.Group, left copiesLeft) *LostGroup {
	l := &LostGroup{Group: mg.ID, Slots: orNone(m.RangesOf(mg.ID)), Missing: []string{}}
	var best *copyReport
	has, led := map[string]bool{}, false
	for i := range left.of[mg.ID] {
		c := &left.of[mg.ID][i]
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
		voters = best.Voters // who has taken a lost node's place in the map has no vote
		l.Node, l.Address, l.Keys, l.Written, l.life = best.node, m.Nodes[best.node].Addr(), best.Keys, best.Written, slots.LifeOf(best.Replica)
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
	case led && l.Reason == "": // a leader that has lost the others goes on for as long as they may be silent
		l.Reason = "its primary is still waiting for the missing replicas"
	}
	return l
}

// Regroup has a group without a majority go on from the replica of a node, which must be the newest one that is left. With an empty
// node there must be none, and others serve the slots, without keys.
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
		if err == nil || !strings.Contains(err.Error(), slots.ErrChanged.Error()) || try == 5 {
			return err
		}
		if !retry.Sleep(ctx, core.ReconcileInterval) {
			return err
		}
	}
}
