package sim

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/seeds"
)

// Members of a cluster that come, go, come back and are replaced.

// replaceAfter is how long a node may be away in these tests.
const replaceAfter = 8 * time.Second

// newGrowing starts a cluster of three and as many nodes as are given besides, which join when they are started.
func newGrowing(t testing.TB, more int, seed uint64, tune func(i int, o *node.Options)) *cluster {
	c := newCluster(t, 3+more, seed, func(i int, o *node.Options) {
		o.Group = smallSnapshots
		o.ReplaceAfter = func() time.Duration { return replaceAfter }
		first := o.InitialNodes[:3]
		if o.InitialNodes = first; i >= 3 {
			o.InitialNodes, o.Join = nil, first
		}
		if tune != nil {
			tune(i, o)
		}
	})
	for i := range more {
		c.crash(3 + i) // until its time has come
	}
	c.wait("the cluster is complete", time.Minute, c.complete)
	return c
}

// view returns the map of some node that runs, other than one.
func (c *cluster) view(not int) (*node.Node, *slots.Map) {
	for i := range c.members {
		if n := c.nodeAt(i); n != nil && i != not && n.Map().Nodes[n.ID()] != nil {
			return n, n.Map()
		}
	}
	c.t.Fatal("no node runs")
	return nil, nil
}

// inPlace reports whether each group has its three voters, on nodes that run, as its leader sees it.
func (c *cluster) inPlace() bool {
	_, m := c.view(-1)
	good := map[uint32]bool{}
	for i := range c.members {
		n := c.nodeAt(i)
		if n == nil {
			continue
		}
		for id, g := range n.Groups() {
			mg := m.Groups[id]
			if g.Serving() == 0 || mg == nil {
				continue
			}
			members := g.Members()
			good[id] = len(members) == 3 && len(mg.Members) == 3 && !slices.ContainsFunc(members, func(s raft.Server) bool {
				node := m.Nodes[slots.NodeOf(string(s.ID))]
				return s.Suffrage != raft.Voter || node == nil || node.Failed || node.Leaving || !slices.Contains(mg.Servers(), string(s.ID))
			})
		}
	}
	for id := range m.Groups {
		if !good[id] {
			return false
		}
	}
	return true
}

// holds returns how many data groups a node has replicas of by the map.
func (c *cluster) holds(id string) (n int) {
	_, m := c.view(-1)
	for _, g := range m.Groups {
		if slices.Contains(g.Members, id) {
			n++
		}
	}
	return n
}

// ask has a node that runs do something until it succeeds.
func (c *cluster) ask(what string, not int, do func(ctx context.Context, n *node.Node) error) {
	const timeout = 2 * time.Minute
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	err := poll.Until(ctx, timeout, func() error {
		n, _ := c.view(not)
		return do(ctx, n)
	})
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", what, err, c.replicas())
	}
}

// replicas describes where each node that runs thinks that replicas are to be, and what its own know.
func (c *cluster) replicas() string {
	var b strings.Builder
	for i, member := range c.members {
		n := c.nodeAt(i)
		if n == nil {
			continue
		}
		m := n.Map()
		leader, _ := n.Control().Leader()
		fmt.Fprintf(&b, "%s is %s: %+v\n  control group: led by %q, %v\n", member.name, n.ID(), m.Nodes[n.ID()], leader, n.Control().Members())
		for id, g := range m.Groups {
			fmt.Fprintf(&b, "  group %d: in the map %+v\n", id, *g)
			if own := n.Groups()[id]; own != nil {
				leader, _ := own.Leader()
				fmt.Fprintf(&b, "    here led by %q, %v\n", leader, own.Members())
			}
		}
	}
	return b.String()
}

// TestMembersComeAndGo adds nodes to a cluster that is written to, drains them and takes them back, has dead ones replaced and
// come back, while other nodes crash for a moment. Every answer must fit one order of the operations.
func TestMembersComeAndGo(t *testing.T) {
	seed := *seedFlag
	if seed == 0 {
		seed = seeds.New(t)
	}
	t.Logf("seed %d (-sim.seed=%d)", seed, seed)
	var w *workload
	synctest.Test(t, func(t *testing.T) {
		c := newGrowing(t, 2, seed, nil)
		defer c.close()
		w = c.run(8, seed)
		c.start(3)
		c.start(4)
		c.wait("five nodes", time.Minute, func() bool { _, m := c.view(-1); return len(m.Nodes) == 5 })
		for round := range 4 {
			i := c.rng.IntN(5)
			id := c.nodeAt(i).ID()
			other := (i + 1 + c.rng.IntN(4)) % 5
			switch round % 2 {
			case 0:
				t.Logf("%s is drained while %s crashes", c.members[i].name, c.members[other].name)
				done := make(chan struct{})
				go func() { // ends when the node has no replica
					defer close(done)
					c.ask("drain", other, func(ctx context.Context, n *node.Node) error { return n.Removal.Drain(ctx, id) })
				}()
				time.Sleep(time.Duration(c.rng.IntN(1000)) * time.Millisecond)
				c.crash(other)
				time.Sleep(time.Duration(c.rng.IntN(4000)) * time.Millisecond)
				c.start(other)
				<-done
				if n := c.holds(id); n != 0 {
					t.Errorf("it still has %d replicas", n)
				}
				c.ask("take back", -1, func(ctx context.Context, n *node.Node) error { return n.Removal.Resume(ctx, id) })
			case 1:
				t.Logf("%s dies and is replaced while %s crashes", c.members[i].name, c.members[other].name)
				c.crash(i)
				time.Sleep(replaceAfter / 2)
				if c.holds(id) == 0 {
					t.Error("it was replaced too early")
				}
				c.crash(other)
				time.Sleep(time.Second)
				c.start(other)
				c.wait("it is replaced", time.Minute, func() bool { return c.holds(id) == 0 && c.inPlace() })
				c.start(i)
			}
			c.wait("all groups have their replicas", time.Minute, c.inPlace)
			c.wait("the node has replicas again", time.Minute, func() bool { return c.holds(id) > 0 })
		}
		c.wait("all slots served", time.Minute, c.served)
		w.finish(200)
		c.settled()
	})
	w.check(t)
}

// TestRemovedAndReplaced removes a node by name and has a new one take a dead one's place. Neither has a vote after that, and what
// can't be done changes nothing.
func TestRemovedAndReplaced(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		c := newGrowing(t, 2, seed, func(_ int, o *node.Options) { o.ReplaceAfter = nil })
		defer c.close()
		c.set(50)
		dead := c.nodeAt(0).ID()
		c.start(3)
		c.wait("four nodes", time.Minute, func() bool { _, m := c.view(-1); return len(m.Nodes) == 4 })
		c.wait("all groups have their replicas", time.Minute, c.inPlace)
		c.crash(0)
		c.wait("it counts as failed", time.Minute, func() bool { _, m := c.view(-1); return m.Nodes[dead].Failed })
		time.Sleep(time.Minute)
		if c.holds(dead) == 0 {
			t.Error("nobody wanted it replaced")
		}
		c.start(4)
		c.wait("five nodes", time.Minute, func() bool { _, m := c.view(-1); return len(m.Nodes) == 5 })
		by := c.nodeAt(4).ID()
		c.ask("replace", -1, func(ctx context.Context, n *node.Node) error { return n.Removal.Replace(ctx, dead, by) })
		c.wait("all groups have their replicas", time.Minute, c.inPlace)
		if c.votes(dead) != 0 || c.holds(by) == 0 {
			t.Errorf("the dead node votes in %d groups and the new one has %d replicas", c.votes(dead), c.holds(by))
		}
		c.get(50)
		c.start(0)
		time.Sleep(10 * time.Second)
		if c.votes(dead) != 0 || len(c.nodeAt(0).Router.Led()) > 0 {
			t.Error("a removed node votes or leads")
		}
		if reply, _, err := do(c.nodeAt(0), "GET", "k1"); err != nil || !strings.HasPrefix(reply, "CLUSTERDOWN This node was removed") {
			t.Errorf("a removed node says %q, %v", reply, err)
		}
		c.wait("it is reset", time.Minute, func() bool { return c.nodeAt(0).Removal.Reset(t.Context()) == nil })
		c.ask("meet", 0, func(ctx context.Context, n *node.Node) error { return n.Join.Meet(ctx, "n0:17000") })
		c.wait("it is a new member", time.Minute, func() bool {
			_, m := c.view(0)
			return c.nodeAt(0).ID() != dead && m.Nodes[c.nodeAt(0).ID()] != nil && len(m.Nodes) == 5
		})
		id := c.nodeAt(0).ID()
		c.ask("remove", 0, func(ctx context.Context, n *node.Node) error { return n.Removal.Forget(ctx, id, true) })
		c.crash(0)

		n, m := c.view(-1)
		for what, try := range map[string]func() error{
			"nobody":           func() error { return n.Removal.Forget(t.Context(), "x", true) },
			"by nobody":        func() error { return n.Removal.Replace(t.Context(), by, "x") },
			"by itself":        func() error { return n.Removal.Replace(t.Context(), by, by) },
			"a removed node":   func() error { return n.Removal.Drain(t.Context(), dead) },
			"resume of nobody": func() error { return n.Removal.Resume(t.Context(), "x") },
		} {
			if err := try(); err == nil {
				t.Errorf("%s: no error", what)
			}
		}
		if now := n.Map(); fmt.Sprint(now.Nodes[by], now.Groups[1].Members) != fmt.Sprint(m.Nodes[by], m.Groups[1].Members) {
			t.Error("what was refused has changed the map")
		}
		for left := 4; left > 1; left-- { // down to one node
			id := c.nodeAt(left).ID()
			c.ask("remove", left, func(ctx context.Context, n *node.Node) error { return n.Removal.Forget(ctx, id, true) })
			c.crash(left)
			c.get(50)
		}
	})
}

// TestLeavesUnaware: a node is removed while the leader of the control group doesn't reach it, and goes on leading a group by an old map. It must get the
// new one when it is reached again: nobody else can change that group's members. And it is removed only when no group counts on it.
func TestLeavesUnaware(t *testing.T) {
	for mode, fourNodes := range map[string]func(t *testing.T) *cluster{
		"cluster": func(t *testing.T) *cluster {
			c := newGrowing(t, 1, seeds.New(t), func(_ int, o *node.Options) { o.ReplaceAfter = nil })
			c.start(3)
			c.wait("the fourth node has replicas", time.Minute, func() bool { return c.holds(c.nodeAt(3).ID()) > 0 })
			return c
		},
		"plain": func(t *testing.T) *cluster {
			c := newCluster(t, 4, seeds.New(t), func(_ int, o *node.Options) { o.Plain, o.InitialGroups = true, 1 })
			c.wait("the server is complete", time.Minute, c.complete)
			c.ask("divide", -1, func(ctx context.Context, n *node.Node) error { _, err := n.Slots.SetShards(ctx, 4, 0); return err })
			c.divided(4)
			return c
		},
	} {
		t.Run(mode, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := fourNodes(t)
				defer c.close()
				c.set(20)
				time.Sleep(time.Minute) // replicas and leaders go where they are wanted
				c.removeUnaware()
				c.wait("all groups have their replicas", time.Minute, c.inPlace)
				c.get(20)
			})
		})
	}
}

// removeUnaware removes a node that leads a shard, at first while the leader of the control group doesn't reach it, and stops it.
func (c *cluster) removeUnaware() {
	control := slices.IndexFunc(c.members, func(m *member) bool { return m.node.Control().Serving() != 0 })
	leaver := slices.IndexFunc(c.members, func(m *member) bool {
		first := m.node.Groups()[slots.FirstGroup]
		return m != c.members[control] && len(m.node.Router.Led()) > 0 && (first == nil || first.Serving() == 0)
	})
	from, to, id := c.members[control].name, c.members[leaver].name, c.nodeAt(leaver).ID()
	c.net.Cut(from, to)
	c.net.Cut(to, from)
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	if err := c.nodeAt(control).Removal.Forget(ctx, id, true); err == nil && c.votes(id) > 0 {
		c.t.Errorf("it was removed, and votes in %d groups", c.votes(id))
	}
	c.net.Heal(from, to)
	c.net.Heal(to, from)
	c.ask("remove", leaver, func(ctx context.Context, n *node.Node) error { return n.Removal.Forget(ctx, id, true) })
	if n := c.votes(id); n > 0 {
		c.t.Errorf("it was removed, and votes in %d groups", n)
	}
	c.crash(leaver)
}

// TestSlowIsNotLost: who answers now and then, or has been away under another leader of the control group, keeps its replicas.
func TestSlowIsNotLost(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		c := newGrowing(t, 2, seed, nil)
		defer c.close()
		c.start(3)
		c.start(4)
		c.wait("replicas are spread over five nodes", time.Minute, func() bool {
			return c.holds(c.nodeAt(3).ID()) > 0 && c.holds(c.nodeAt(4).ID()) > 0 && c.complete()
		})
		leads := func() int {
			for i := range c.members {
				if n := c.nodeAt(i); n != nil && n.Control().Serving() != 0 {
					return i
				}
			}
			return -1
		}
		c.wait("the control group has a leader", time.Minute, func() bool { return leads() >= 0 })
		away := (leads() + 1) % 5
		id := c.nodeAt(away).ID()
		before := c.holds(id)
		for range 5 {
			c.net.Isolate(c.members[away].name)
			time.Sleep(replaceAfter * 3 / 4)
			c.net.Rejoin(c.members[away].name)
			time.Sleep(time.Second)
		}
		if now := c.holds(id); now != before {
			t.Errorf("a slow node has %d replicas of %d", now, before)
		}
		c.crash(away)
		for range 3 { // each leader of the control group gives it the whole time
			time.Sleep(replaceAfter * 3 / 4)
			i := leads()
			c.crash(i)
			c.wait("another one leads", time.Minute, func() bool { return leads() >= 0 })
			c.start(i)
		}
		if now := c.holds(id); now != before {
			t.Errorf("after changes of the leader it has %d replicas of %d", now, before)
		}
		c.wait("it is replaced", time.Minute, func() bool { return c.holds(id) == 0 && c.inPlace() })
	})
}

// TestElectedByWhoMissedIt: a replica that was away while another one came elects that one, of which it has never heard.
func TestElectedByWhoMissedIt(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		c := newGrowing(t, 2, seed, func(_ int, o *node.Options) { o.ReplaceAfter = nil })
		defer c.close()
		c.start(3)
		c.start(4)
		c.wait("replicas are spread over five nodes", time.Minute, func() bool {
			return c.holds(c.nodeAt(3).ID()) > 0 && c.holds(c.nodeAt(4).ID()) > 0 && c.complete()
		})
		_, m := c.view(-1)
		g := m.Groups[1]
		at := map[string]int{}
		for i := range c.members {
			at[c.nodeAt(i).ID()] = i
		}
		others := slices.DeleteFunc(slices.Clone(g.Members), func(id string) bool { return id == g.Leader })
		away := at[others[0]]
		c.crash(away)
		time.Sleep(5 * time.Second)
		c.ask("drain", -1, func(ctx context.Context, n *node.Node) error { return n.Removal.Drain(ctx, others[1]) })
		leader := ""
		c.wait("the group has another replica, and a leader", time.Minute, func() bool {
			_, m = c.view(-1)
			leader = m.Groups[1].Leader
			return c.holds(others[1]) == 0 && leader != others[1]
		})
		c.crash(at[leader])
		c.start(away)
		c.wait("the two others elect a leader", time.Minute, func() bool {
			return slices.ContainsFunc(c.members, func(m *member) bool {
				return m.node != nil && m.node.Groups()[1] != nil && m.node.Groups()[1].Serving() != 0
			})
		})
	})
}
