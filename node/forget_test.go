package node

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// TestGivenUpStaysAway: a node that was taken out of a group and has deleted its replica
// doesn't begin an empty one because of an older map, which is what it goes by at a start
// until it hears how far the control group's log is committed. Under its old ID that
// replica would vote, for one that lacks what the deleted one has acknowledged. What the node gets later is another member.
func TestGivenUpStaysAway(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 4, stays)
		c.wait("all slots served", c.serves)
		n := c.nodes[3]
		old := n.Map()
		var group *slots.Group
		for _, g := range old.Groups {
			if slices.Contains(g.Initial, n.ID()) && g.Preferred != n.ID() {
				group = g
			}
		}
		var others []string
		for _, id := range old.NodeIDs() {
			if id != n.ID() {
				others = append(others, id)
			}
		}
		change := func(members []string) error {
			return c.nodes[0].core.Propose(t.Context(), slots.Change{Members: &slots.Members{Group: group.ID, Nodes: members}})
		}
		c.wait("the map takes the replica away", func() bool { return change(others) == nil })
		gone := func(n *Node) bool {
			open, busy := n.replicas.StateForTest()
			_, err := os.Stat(n.replicas.DirOf(group.ID))
			return open[group.ID] == nil && !busy[group.ID] && errors.Is(err, os.ErrNotExist)
		}
		c.wait("the replica is deleted", func() bool { return gone(n) })

		for i := range c.nodes {
			c.stop(i)
		}
		c.start(3) // alone: nobody lets it know what is committed
		n = c.nodes[3]
		if ok, err := n.Opened(t.Context()); !ok || err != nil {
			t.Fatal(ok, err)
		}
		n.runReplicas(old)
		c.wait("what the old map gives the node is open", func() bool {
			open, busy := n.replicas.StateForTest()
			return len(busy) == 0 && len(open) > 0
		})
		if !gone(n) {
			t.Error("an older map has brought an empty replica to life")
		}
		for i := range 3 {
			c.start(i)
		}
		c.wait("all slots served again", c.serves)

		// A newer map can ask for another one, which is a new member to the group.
		second := slots.ServerID(n.ID(), 2)
		votes := func() bool {
			_ = change([]string{group.Preferred, n.ID(), others[slices.IndexFunc(others, func(id string) bool { return id != group.Preferred })]})
			g := n.Groups()[group.ID]
			return g != nil && g.Self() == second && slices.ContainsFunc(g.Members(), func(s raft.Server) bool {
				return string(s.ID) == second && s.Suffrage == raft.Voter
			})
		}
		c.wait("the node's second replica votes", votes)
		for i := range c.nodes {
			c.stop(i)
		}
		c.start(3)
		n = c.nodes[3]
		if ok, err := n.Opened(t.Context()); !ok || err != nil {
			t.Fatal(ok, err)
		}
		n.runReplicas(old)
		c.wait("the second replica is open", func() bool { return n.Groups()[group.ID] != nil })
		if got := n.Groups()[group.ID].Self(); got != second {
			t.Errorf("an old map has opened it as %s", got)
		}
	})
}

// TestForgetWhatWasTakenMeanwhile: a replica that the map has taken away while the node was down is
// given up when it is back, although it was never opened again.
func TestForgetWhatWasTakenMeanwhile(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 4, stays)
		c.wait("all slots served", c.serves)
		id := c.nodes[3].ID()
		var group *slots.Group
		for _, g := range c.nodes[3].Map().Groups {
			if slices.Contains(g.Members, id) && g.Preferred != id {
				group = g
			}
		}
		others := slices.DeleteFunc(slices.Clone(c.nodes[3].Map().NodeIDs()), func(n string) bool { return n == id })
		c.stop(3)
		c.wait("the map takes the replica away", func() bool {
			return c.nodes[0].core.Propose(t.Context(), slots.Change{Members: &slots.Members{Group: group.ID, Nodes: others}}) == nil
		})
		c.start(3)
		n := c.nodes[3]
		c.wait("the replica is deleted, and the rest complete", func() bool {
			_, err := os.Stat(n.replicas.DirOf(group.ID))
			_, missing := n.Files.CompleteGroups()
			return errors.Is(err, os.ErrNotExist) && missing == nil
		})
	})
}

// TestLostFiles: a node whose identity or votes are gone doesn't begin anew over its data.
func TestLostFiles(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	open := func(dir string) error {
		n, err := Open(Options{Dir: dir, Databases: 16, Fatal: func(err error) { panic(err) }, Logger: hclog.NewNullLogger()})
		if err != nil {
			return err
		}
		_, err = n.Opened(t.Context())
		return errors.Join(err, n.Close())
	}
	if err := open(dir); err != nil {
		t.Fatal(err)
	}
	for _, x := range []struct {
		lose func(dir string) error
		want string
	}{
		{func(dir string) error { return os.Remove(datadir.IdentityPath(dir)) }, "node.json is missing"},
		{func(dir string) error {
			return os.Truncate(filepath.Join(datadir.GroupDir(dir, core.PlainGroup), "raft.db"), 0)
		}, "the Raft log of shard 1 is missing"},
	} {
		copied := t.TempDir()
		if err := errors.Join(os.CopyFS(copied, os.DirFS(dir)), x.lose(copied)); err != nil {
			t.Fatal(err)
		}
		for range 2 { // also when it is tried again
			if err := open(copied); err == nil || !strings.Contains(err.Error(), x.want) {
				t.Errorf("%v, want %q", err, x.want)
			}
		}
		if _, err := os.Stat(datadir.GroupDir(copied, core.PlainGroup)); err != nil {
			t.Error(err)
		}
	}
}

// TestOlderMapTakesNothing: at a start older maps pass by, also one in which the node is a member of the cluster and not of the group
// yet. A node in plain mode gave up its replica by it, for good.
func TestOlderMapTakesNothing(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		for _, plain := range []bool{true, false} {
			c := startClusterWith(t, 3, func(_ int, o *Options) { o.Plain = plain })
			c.wait("all groups are there", func() bool { return c.nodes[0].Placement.Redundancy().Complete })
			n := c.nodes[1]
			older := n.Map().Clone()
			for _, g := range older.Groups {
				g.Members = slices.DeleteFunc(g.Members, func(id string) bool { return id == n.ID() })
			}
			had := slices.Collect(maps.Keys(n.Groups()))
			n.runReplicas(older)
			for _, id := range had {
				if n.Groups()[id] == nil {
					t.Errorf("plain %v: the replica of group %d is gone", plain, id)
				}
			}
		}
	})
}
