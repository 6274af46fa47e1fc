package slots

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/seeds"
)

// placement is a cluster at random, to which things happen at random.
type placement struct {
	t     *testing.T
	rng   *rand.Rand
	m     *Map
	lost  map[string]bool
	zones int // 0: nodes name none
	last  int // number of the last node
}

func newPlacement(t *testing.T, seed uint64) *placement {
	p := &placement{t: t, rng: rand.New(rand.NewPCG(seed, 1)), lost: map[string]bool{}}
	p.zones = p.rng.IntN(5)
	var first []*Node
	for range 1 + p.rng.IntN(8) {
		first = append(first, p.node())
	}
	m, err := Found("c", first, p.rng.IntN(3*len(first)+1))
	if err != nil {
		t.Fatal(err)
	}
	m.Level = rules.Newest
	p.m = m
	return p
}

func (p *placement) node() *Node {
	p.last++
	n := &Node{ID: fmt.Sprintf("%040x", p.last), Host: fmt.Sprint("h", p.last), Port: 1, PeerPort: 2}
	if p.zones > 0 {
		n.Zone = fmt.Sprint("z", p.rng.IntN(p.zones))
	}
	return n
}

func settled(uint32) Progress { return Progress{Settled: true} }

// change makes a change that may be refused.
func (p *placement) change(ch Change) {
	ch.Version = rules.Newest
	if next, err := p.m.With(&ch); err == nil && next != nil {
		p.m = next
	}
}

// happen has nodes come and go, fail and return.
func (p *placement) happen() {
	id := p.m.NodeIDs()[p.rng.IntN(len(p.m.Nodes))]
	other := p.m.NodeIDs()[p.rng.IntN(len(p.m.Nodes))]
	switch p.rng.IntN(9) {
	case 0, 1:
		p.change(Change{Join: p.node()})
	case 2:
		p.change(Change{Leave: &Leave{Node: id, Keep: p.rng.IntN(2) == 0}})
	case 3:
		p.change(Change{Leave: &Leave{Node: id, By: other}})
	case 4:
		p.change(Change{Leave: &Leave{Node: id, Stay: true}})
	case 5:
		up := 0
		for _, n := range p.m.Nodes {
			if !n.Failed {
				up++
			}
		}
		if up > len(p.m.Nodes)/2+1 {
			p.change(Change{Failed: &Failed{id, true}})
			p.lost[id] = p.rng.IntN(2) == 0
		}
	case 6:
		p.change(Change{Failed: &Failed{id, false}})
		delete(p.lost, id)
	case 7:
		p.change(Change{Follow: &Follow{Node: id, Of: other}})
	case 8:
		p.change(Change{Placement: []Placement{Sparse, Dense}[p.rng.IntN(2)]})
	}
}

// settle makes all changes that Place asks for, and removes nodes that have left.
func (p *placement) settle() (steps int) {
	for ; ; steps++ {
		if steps > 40*(len(p.m.Groups)+1) {
			p.t.Fatalf("it goes on for ever: %+v", p.m.Place(p.lost, settled, true))
		}
		ch := p.m.Place(p.lost, settled, true)
		if id := p.m.Homeless(ch); id != "" {
			p.change(Change{Home: id})
			continue
		}
		if ch == nil {
			break
		}
		before := p.m.Groups[ch.Group]
		fresh := 0
		for _, id := range ch.Nodes {
			if !slices.Contains(before.Members, id) {
				fresh++
			}
		}
		if len(ch.Nodes) == len(before.Members) && fresh > 1 {
			p.t.Fatalf("%d replicas of group %d move at once", fresh, ch.Group)
		}
		next, err := p.m.With(&Change{Version: rules.Newest, Members: ch})
		if err != nil {
			p.t.Fatal(err)
		}
		p.m = next
	}
	for _, id := range p.m.NodeIDs() {
		if p.m.Nodes[id].Leaving && p.m.Holds(id) == 0 {
			p.change(Change{Remove: id})
		}
	}
	return steps
}

// check looks at what must hold when all is in place.
func (p *placement) check() {
	m := p.m
	var homes []*Node // that can have any replica
	zones := map[string]bool{}
	away := false
	for id, n := range m.Nodes {
		switch {
		case n.Leaving:
		case n.Failed || p.lost[id]:
			away = true
		default:
			homes = append(homes, n)
			if zones[n.Zone] = true; n.Zone == "" {
				delete(zones, "")
			}
		}
	}
	load, leads, busy := m.load(), map[string]int{}, busyGroups(m)
	for _, id := range m.GroupIDs() {
		g := m.Groups[id]
		if busy[id] || m.Placement == Unplaced {
			leads[g.Preferred]++
		}
		sorted := slices.Sorted(slices.Values(g.Members))
		if len(slices.Compact(sorted)) != len(g.Members) {
			p.t.Fatalf("group %d has two replicas on one node: %v", id, g.Members)
		}
		if want := min(Replicas, len(homes)); len(g.Members) < want {
			p.t.Fatalf("group %d has %d replicas and could have %d", id, len(g.Members), want)
		}
		for _, member := range g.Members {
			switch n := m.Nodes[member]; {
			case n == nil:
				p.t.Fatalf("group %d is on a node that isn't there", id)
			case n.Leaving && !away, p.lost[member] && len(homes) >= Replicas:
				p.t.Fatalf("group %d still counts on node %s", id, member)
			}
		}
		if !away && m.zones(g.Members) < min(len(zones), Replicas) {
			p.t.Fatalf("group %d is in %d zones of %d", id, m.zones(g.Members), len(zones))
		}
	}
	if m.Placement == Dense && len(homes) == len(m.Nodes) && len(leads) > 1 {
		p.t.Fatalf("the leaders are to be together, and %v lead groups", leads)
	}
	for _, a := range homes {
		for _, b := range homes {
			if len(zones) > 1 || len(m.Nodes) != len(homes) || slices.ContainsFunc(homes, func(n *Node) bool { return n.Of != "" }) {
				continue
			}
			gathers := m.Placement == Dense && leads[a.ID] > 0 // it has replicas of all groups with slots
			if load[a.ID] > load[b.ID]+1 && !m.leadsAll(a.ID) && !gathers || m.Placement != Dense && leads[a.ID] > leads[b.ID]+1 {
				p.t.Fatalf("node %s has %d replicas and is to lead %d groups, node %s %d and %d", a.ID, load[a.ID], leads[a.ID], b.ID, load[b.ID], leads[b.ID])
			}
		}
	}
}

// leadsAll reports whether a node is to lead all groups of which it has replicas.
func (m *Map) leadsAll(node string) bool {
	for _, g := range m.Groups {
		if slices.Contains(g.Members, node) && g.Preferred != node {
			return false
		}
	}
	return true
}

// TestPlace has clusters at random live through joins, failures and removals. Replicas end where they belong in a few steps, of
// which each moves one replica of a group, and then nothing moves any more.
func TestPlace(t *testing.T) {
	for range 100 {
		seed := seeds.New(t)
		if !t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p := newPlacement(t, seed)
			for range 12 {
				p.happen()
				p.settle()
				p.check()
				if n := p.settle(); n != 0 {
					t.Fatalf("%d more changes", n)
				}
			}
		}) {
			return
		}
	}
}

// TestPlaceStays: without evening out, a replica is where it was put, and one that is lost gets a successor all the same.
func TestPlaceStays(t *testing.T) {
	m, err := Found("c", nodes(4), 4)
	if err != nil {
		t.Fatal(err)
	}
	p := &placement{t: t, m: m, lost: map[string]bool{}}
	p.settle()
	g := p.m.Groups[1]
	from := g.Members[slices.IndexFunc(g.Members, func(id string) bool { return id != g.Preferred })]
	others := slices.DeleteFunc(p.m.NodeIDs(), func(id string) bool { return id == from })
	p.change(Change{Members: &Members{Group: 1, Nodes: others}})
	if p.m.Place(p.lost, settled, true) == nil {
		t.Error("nothing would be evened out: this test needs it")
	}
	if ch := p.m.Place(p.lost, settled, false); ch != nil {
		t.Errorf("it moves: %+v", ch)
	}
	p.lost[others[0]] = true
	if p.m.Place(p.lost, settled, false) == nil {
		t.Error("a lost replica has no successor")
	}
}

// TestNewNodeTakesPlaceOfFailed adds a node while one of three is down, but not yet lost.
func TestNewNodeTakesPlaceOfFailed(t *testing.T) {
	for _, shards := range []int{3, 12} {
		all := nodes(4)
		m, err := Found("c", all[:3], shards)
		if err != nil {
			t.Fatal(err)
		}
		p := &placement{t: t, m: m}
		p.change(Change{Failed: &Failed{all[2].ID, true}})
		p.change(Change{Join: all[3]})
		p.settle()
		for id, g := range p.m.Groups {
			if slices.Contains(g.Members, all[2].ID) && slices.Contains(g.Members, all[3].ID) {
				t.Errorf("shard %d of %d has lost a live replica to the new node", id, shards)
			}
		}
		if p.m.Holds(all[3].ID) == 0 {
			t.Errorf("the new node has none of %d shards", shards)
		}
	}
}

// TestZoneLost: with three zones the loss of one takes one replica of each group.
func TestZoneLost(t *testing.T) {
	all := nodes(9)
	for i, n := range all {
		n.Zone = fmt.Sprint("z", i/3) // neighbours are in one zone
	}
	m, err := Found("c", all, 9)
	if err != nil {
		t.Fatal(err)
	}
	p := &placement{t: t, m: m}
	p.settle()
	for id, g := range p.m.Groups {
		if got := p.m.zones(g.Members); got != 3 {
			t.Errorf("group %d is in %d zones", id, got)
		}
	}
}
