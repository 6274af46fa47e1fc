package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/seeds"
)

// Disks are replaced: a node comes back empty, at its old address, and needs time to get the data.

// complete reports whether all running nodes say that the cluster is complete.
func (c *cluster) complete() bool {
	for i := range c.members {
		if n := c.nodeAt(i); n != nil && !n.Placement.Redundancy().Complete {
			return false
		}
	}
	return true
}

// set writes keys that are spread over all groups, and get wants them back.
func (c *cluster) set(keys int) {
	for k := range keys {
		c.wait("a write", time.Minute, func() bool { return c.anywhere("SET", fmt.Sprint("k", k), value(k)) == "+OK\r\n" })
	}
}

func (c *cluster) get(keys int) {
	for k := range keys {
		want := fmt.Sprintf("$%d\r\n%s\r\n", len(value(k)), value(k))
		c.wait(fmt.Sprint("k", k, " is there"), time.Minute, func() bool { return c.anywhere("GET", fmt.Sprint("k", k)) == want })
	}
}

func value(k int) string { return strings.Repeat(fmt.Sprint(k, "."), 1000) }

// anywhere runs a command at the node that serves its key, and returns "" if there is none.
func (c *cluster) anywhere(args ...string) string {
	for i := range c.members {
		if n := c.nodeAt(i); n != nil {
			if reply, redirected, err := do(n, args...); !redirected && err == nil {
				return reply
			}
		}
	}
	return ""
}

// slowly has a node take so long for each write to its log that it doesn't get the data at once.
func (c *cluster) slowly(i int) { c.members[i].held.Store(int64(50 * time.Millisecond)) }

// votes returns in how many data groups a node, by its ID, has a vote. The replica with the longest log is asked: a
// group on the way from one leader to the next has no leader, and the same members.
func (c *cluster) votes(id string) (n int) {
	newest := map[uint32]*store.Replica{}
	for i := range c.members {
		if c.nodeAt(i) == nil {
			continue
		}
		for id, g := range c.nodeAt(i).Groups() {
			if newest[id] == nil || g.Raft().LastIndex > newest[id].Raft().LastIndex {
				newest[id] = g.Replica
			}
		}
	}
	for _, r := range newest {
		if slices.ContainsFunc(r.Members(), func(s raft.Server) bool { return string(s.ID) == id && s.Suffrage == raft.Voter }) {
			n++
		}
	}
	return n
}

// TestCompleteOrNot has all nodes give the same answer when one is away, and when it is back, and a node that
// nobody answers say that it doesn't know.
func TestCompleteOrNot(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 7, seed, nil)
		defer c.close()
		c.wait("the cluster is complete", time.Minute, c.complete)
		for away := range 7 {
			c.crash(away)
			c.wait("all know that a node is away", 3*time.Second, func() bool {
				for i := range 7 {
					if i != away && !strings.Contains(c.nodeAt(i).Placement.Redundancy().Reason, c.members[away].name+":7000 is not responding") {
						return false
					}
				}
				return true
			})
			c.start(away)
			if c.nodeAt(away).Placement.Redundancy().Known {
				t.Error("a node knows that before it has asked")
			}
			c.wait("the cluster is complete again", 10*time.Second, c.complete)
		}
		c.net.Isolate("n0")
		c.wait("a node doesn't know", 10*time.Second, func() bool { return c.nodeAt(0).Placement.Redundancy().String() == "unknown" })
	})
}

// TestDisksReplacedInARow replaces the disks of all nodes, twice, one after the other as soon as the cluster says
// that it is complete. Nothing is lost.
func TestDisksReplacedInARow(t *testing.T) {
	for _, n := range []int{3, 4, 6} {
		t.Run(fmt.Sprint(n, " nodes"), func(t *testing.T) {
			seed := seeds.New(t)
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, n, seed, func(_ int, o *node.Options) { o.Group = smallSnapshots })
				defer c.close()
				c.wait("the cluster is complete", time.Minute, c.complete)
				c.set(100)
				for i := range 2 * n {
					i %= n
					c.slowly(i)
					old := c.nodeAt(i).ID()
					c.wipe(i)
					c.wait("the cluster is complete again", time.Minute, c.complete)
					if c.votes(old) != 0 || c.votes(c.nodeAt(i).ID()) != 3 {
						t.Fatalf("it says so, and the new node votes in %d groups, the old one in %d", c.votes(c.nodeAt(i).ID()), c.votes(old))
					}
				}
				c.get(100)
			})
		})
	}
}

// TestWipedBeforeItVotes has a node lose its disk again while it gets the data, several times, and leaders change
// meanwhile.
func TestWipedBeforeItVotes(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seed, func(_ int, o *node.Options) { o.Group = smallSnapshots })
		defer c.close()
		c.wait("the cluster is complete", time.Minute, c.complete)
		c.set(100)
		c.slowly(1)
		for range 10 {
			c.wipe(1)
			time.Sleep(time.Duration(c.rng.IntN(3000)) * time.Millisecond)
			c.crash(0)
			c.start(0)
		}
		c.wait("the cluster is complete again", time.Minute, c.complete)
		c.get(100)
	})
}

// TestOldDiskPutBack starts a node without its disk, so that an empty one takes its place in the map, and then
// loses another node. With the old disk back the cluster serves, all is there, and it can be completed again.
func TestOldDiskPutBack(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, seed, nil)
		defer c.close()
		c.wait("the cluster is complete", time.Minute, c.complete)
		c.set(100)
		m := c.members[1]
		old, disk, dir := c.nodeAt(1).ID(), m.disk, m.opt.Dir
		m.held.Store(int64(time.Minute))
		c.wipe(1)
		c.wait("another node is in its place", time.Minute, func() bool { return c.nodeAt(0).Map().Nodes[c.nodeAt(1).ID()] != nil })
		time.Sleep(5 * time.Second) // far longer than it takes to give a vote to one that has the data
		c.crash(1)
		m.held.Store(0)
		c.wait("the old disk has its votes", time.Minute, func() bool { return c.votes(old) == 3 })
		c.crash(0)
		m.disk, m.opt.Dir = disk, dir
		c.start(1)
		c.get(100)
		c.wipe(0)
		c.wait("the lost node is replaced", time.Minute, func() bool {
			id := c.nodeAt(0).ID()
			return c.votes(id) == 3 && slices.ContainsFunc(c.nodeAt(2).Control().Members(), func(s raft.Server) bool {
				return string(s.ID) == id && s.Suffrage == raft.Voter
			})
		})
		c.wipe(1)
		c.wait("the cluster is complete again", time.Minute, c.complete)
		c.get(100)
	})
}

// TestMajorityWiped wipes two of five nodes at once. Groups of which one voter is left have lost what only the other
// two may have had: the new nodes don't help that one to lead. The others go on, and the cluster says that it isn't complete.
func TestMajorityWiped(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 5, seed, nil)
		defer c.close()
		c.wait("the cluster is complete", time.Minute, c.complete)
		c.set(100)
		lost := map[uint32]bool{}
		for id, g := range c.nodeAt(0).Map().Groups {
			wiped := 0
			for _, member := range g.Members {
				if member == c.nodeAt(3).ID() || member == c.nodeAt(4).ID() {
					wiped++
				}
			}
			lost[id] = wiped > 1
		}
		c.crash(3)
		c.crash(4)
		time.Sleep(time.Second) // who leads with nobody left notices
		c.wipe(3)
		c.wipe(4)
		for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
			for i := range 5 {
				for id, g := range c.nodeAt(i).Groups() {
					if lost[id] && g.Serving() != 0 {
						t.Fatalf("node %d leads group %d", i, id)
					}
				}
			}
		}
		for i := range 5 {
			if r := c.nodeAt(i).Placement.Redundancy(); r.Complete || !r.Known || !strings.Contains(r.Reason, "no leader") {
				t.Errorf("node %d: %v, %s", i, r, r.Reason)
			}
		}
		if n := voters(c.nodeAt(0).Control().Members()); n != 5 {
			t.Errorf("the control group has %d voters", n)
		}
		for id := range lost {
			if !lost[id] && voters(c.nodeAt(int(id - 1)).Groups()[id].Members()) != 3 {
				t.Errorf("group %d hasn't got its voters back", id)
			}
		}
	})
}
