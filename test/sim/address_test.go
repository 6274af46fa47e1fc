package sim

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/seeds"
)

// Hosts come back with other addresses, also with those that others had.

// rehost gives node i, which must be down, another host. What its list of initial nodes says stays.
func (c *cluster) rehost(i int, name string) {
	m := c.members[i]
	m.name = name
	m.opt.Self.Host = name
	m.opt.Network = host{c.net.Host(name)}
}

// addresses returns where the nodes are now.
func (c *cluster) addresses() (out []node.Address) {
	for _, m := range c.members {
		out = append(out, m.opt.Self)
	}
	return out
}

// placed reports whether all running nodes have everybody in the map, where they are now.
func (c *cluster) placed() bool {
	for i := range c.members {
		n := c.nodeAt(i)
		if n == nil {
			continue
		}
		m := n.Map()
		if len(m.Nodes) != len(c.members) {
			return false
		}
		for j := range c.members {
			other := c.nodeAt(j)
			if other == nil {
				continue
			}
			if at := m.Nodes[other.ID()]; at == nil || at.Host != c.members[j].name {
				return false
			}
		}
	}
	return true
}

// TestNobodyLosesItsPlace restarts nodes at random with new addresses, with those of others that have moved, and
// wipes one now and then. Each keeps its ID and its place in the map, and what was written is there.
func TestNobodyLosesItsPlace(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, seed, func(_ int, o *node.Options) { o.Group = smallSnapshots })
		defer c.close()
		c.wait("the cluster is complete", time.Minute, c.complete)
		c.wait("addresses may change", time.Minute, func() bool { return c.nodeAt(0).Level().Has(rules.NodeAddresses) })
		c.set(50)
		next := 100
		for range 12 {
			i, j := c.rng.IntN(5), c.rng.IntN(5)
			ids := []string{c.nodeAt(i).ID(), c.nodeAt(j).ID()}
			switch c.rng.IntN(3) {
			case 0: // i moves, and j gets the address that it had
				before := c.members[i].name
				c.crash(i)
				next++
				c.rehost(i, fmt.Sprint("n", next))
				if i != j {
					c.crash(j)
					c.rehost(j, before)
				}
				c.start(j)
				time.Sleep(time.Duration(c.rng.IntN(5000)) * time.Millisecond)
				c.start(i)
			case 1: // i moves, and j loses its disk
				if i == j {
					continue
				}
				c.crash(i)
				next++
				c.rehost(i, fmt.Sprint("n", next))
				c.start(i)
				c.wait("it is known where it is", time.Minute, c.placed)
				c.members[j].opt.InitialNodes = c.addresses() // all in its old list may have moved
				c.wipe(j)
				ids[1] = c.nodeAt(j).ID()
			default:
				c.crash(i)
				c.start(i)
			}
			if !poll.Holds(t.Context(), 2*time.Minute, func() bool { return c.placed() && c.complete() }) {
				for n := range c.members {
					t.Logf("%s %s: %s", c.members[n].name, c.nodeAt(n).ID()[:6], c.nodeAt(n).Placement.Redundancy())
				}
				for id, n := range c.nodeAt(0).Map().Nodes {
					t.Logf("%s is at %s, failed %v", id[:6], n.PeerAddr(), n.Failed)
				}
				t.Fatal("they don't all get their places")
			}
			for k, at := range []int{i, j} {
				if id := c.nodeAt(at).ID(); id != ids[k] {
					t.Fatalf("node %d was %s and is %s", at, ids[k], id)
				}
			}
		}
		c.get(50)
	})
}
