package slots

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/seeds"
)

// TestPlaces has nodes join at addresses that others have, had or share, under names that are theirs or not:
// which place they take depends on the level of the entry.
func TestPlaces(t *testing.T) {
	const took, added, refused = "took the place", "was added", "was refused"
	old := Node{Host: "10.0.0.1", Port: 6379, PeerPort: 16379}
	at := func(n Node, change func(*Node)) Node {
		change(&n)
		return n
	}
	named := at(old, func(n *Node) { n.Hostname = "a" })
	elsewhere := at(old, func(n *Node) { n.Host = "10.0.0.2" })
	for _, c := range []struct {
		what   string
		old    Node
		failed bool
		fresh  Node
		before string // rules.NodeAddresses
		now    string
	}{
		{"a wiped node at its address", old, true, old, took, took},
		{"a node at the address of one that lives", old, false, old, took, refused},
		{"a new node", old, true, elsewhere, added, added},
		{"a node at the address of one with another name", named, true, at(named, func(n *Node) { n.Hostname = "b" }), took, added},
		{"a wiped node with its name, elsewhere", named, true, at(named, func(n *Node) { n.Host = "10.0.0.2" }), added, took},
		{"a node with the name of one that lives", named, false, at(named, func(n *Node) { n.Host = "10.0.0.2" }), added, added},
		{"a wiped node that has a name now", old, true, named, took, took},
		{"a node of the same host, without ports for clients", at(old, func(n *Node) { n.Port = 0 }), true,
			at(old, func(n *Node) { n.Port, n.PeerPort = 0, 16380 }), took, added},
	} {
		for level, want := range map[rules.Level]string{1: c.before, 2: c.before, rules.NodeAddresses: c.now} {
			c.old.ID, c.fresh.ID, c.old.Failed = "old", "fresh", c.failed
			m := NewMap()
			m.Cluster, m.Level = "c", level
			m.Nodes["old"] = &c.old
			m.Groups[1] = &Group{ID: 1, Members: []string{"old"}, Preferred: "old", Leader: "old"}
			next, err := m.With(&Change{Version: level, Join: &c.fresh})
			got := refused
			if err == nil {
				got = added
				if next.Nodes["old"] == nil && next.Groups[1].Members[0] == "fresh" && next.Groups[1].Preferred == "fresh" {
					got = took
				}
				if next.Nodes["fresh"] == nil {
					t.Fatalf("%s isn't there: %+v", c.what, next.Nodes)
				}
				if level < rules.NodeAddresses && next.Nodes["fresh"].Hostname != "" {
					t.Errorf("at level %d a node has a name, which earlier builds don't keep", level)
				}
			}
			if got != want {
				t.Errorf("level %d: %s %s, and not: %s (%v)", level, c.what, got, want, err)
			}
		}
	}
}

// TestReplacementInheritsRoles replaces a master or its replica. The entry itself must carry the roles
// over, because the new node knows them only from a probe, which may be outdated.
func TestReplacementInheritsRoles(t *testing.T) {
	for _, c := range []struct {
		replaced string
		level    rules.Level
		want     map[string]string // Each node's master.
	}{
		{"replica", rules.InheritedRoles, map[string]string{"master": "", "new": "master"}},
		{"master", rules.InheritedRoles, map[string]string{"new": "", "replica": "new"}},
		{"replica", rules.InheritedRoles - 1, map[string]string{"master": "", "new": ""}},
		{"master", rules.InheritedRoles - 1, map[string]string{"new": "", "replica": "master"}},
	} {
		m := NewMap()
		m.Cluster, m.Level = "c", c.level
		m.Nodes["master"] = &Node{ID: "master", Host: "10.0.0.1", PeerPort: 16379}
		m.Nodes["replica"] = &Node{ID: "replica", Host: "10.0.0.2", PeerPort: 16379, Of: "master"}
		m.Groups[1] = &Group{ID: 1, Members: []string{"master", "replica"}, Preferred: "master"}
		m.Nodes[c.replaced].Failed = true
		next, err := m.With(&Change{Version: c.level, Join: &Node{ID: "new", Host: m.Nodes[c.replaced].Host, PeerPort: 16379}})
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]string{}
		for id, n := range next.Nodes {
			got[id] = n.Of
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("level %d, %s replaced: the masters are %v, want %v", c.level, c.replaced, got, c.want)
		}
		if m.Nodes["replica"].Of != "master" {
			t.Error("the published map has changed")
		}
	}
}

// TestNobodyLosesAPlace has nodes come, go, move, and get addresses and names of others at random. None that
// hasn't failed ever leaves the map, also if the one who writes the entry is behind with the level.
func TestNobodyLosesAPlace(t *testing.T) {
	seed := seeds.New(t)
	rng := rand.New(rand.NewPCG(seed, 1))
	taken, refused := 0, 0
	for range 500 {
		m, err := Found("c", nodes(3), 0)
		if err != nil {
			t.Fatal(err)
		}
		m.Level = rules.NodeAddresses
		for i := range 60 {
			ids := m.NodeIDs()
			n := Node{ID: ids[rng.IntN(len(ids))], Host: fmt.Sprint("10.0.0.", rng.IntN(6)), Port: 6379 * rng.IntN(2), PeerPort: 16379 + rng.IntN(2)}
			if name := rng.IntN(6); name > 2 {
				n.Hostname = fmt.Sprint("n", name)
			}
			ch := Change{Version: rules.Level(1 + rng.IntN(int(rules.Newest)))}
			switch rng.IntN(3) {
			case 0:
				ch.Failed = &Failed{n.ID, rng.IntN(2) == 0}
			case 1:
				ch.Address = &n
			default:
				n.ID = fmt.Sprint("new", i)
				ch.Join = &n
			}
			next, err := m.With(&ch)
			if err != nil {
				refused++
			}
			if err != nil || next == nil {
				continue
			}
			for _, id := range ids {
				if next.Nodes[id] != nil {
					continue
				}
				taken++
				if !m.Nodes[id].Failed {
					t.Fatalf("%+v has taken the place of %+v", n, m.Nodes[id])
				}
			}
			if len(next.Nodes) < len(ids) {
				t.Fatalf("%+v has taken several places of %v", n, ids)
			}
			for _, g := range next.Groups {
				if slices.ContainsFunc(g.Members, func(id string) bool { return next.Nodes[id] == nil }) {
					t.Fatalf("a member of %+v is gone", g)
				}
			}
			m = next
		}
	}
	if taken == 0 || refused == 0 {
		t.Errorf("%d places were taken and %d changes refused: this tries too little", taken, refused)
	}
}
