package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/settings"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// startWitnessed starts two data nodes in plain mode and a witness, which is the last.
func startWitnessed(t *testing.T, snapshotBytes int64) *cluster {
	c := startClusterWith(t, 3, func(i int, o *Options) {
		o.Plain, o.InitialGroups = true, 1
		o.Group = func(g *store.GroupOptions) { g.SnapshotBytes = snapshotBytes }
		o.OnUsers = func(slots.Users) {}
		o.Timeout = 400 * time.Millisecond // a busy machine writes megabytes slowly
		data := o.InitialNodes[:2]
		if o.InitialNodes = data; i == 2 {
			o.InitialNodes, o.Join, o.Witness, o.OnUsers = nil, data, true, nil
		}
	})
	c.wait("the cluster is complete", c.complete)
	return c
}

// complete reports whether all running nodes say so.
func (c *cluster) complete() bool {
	for _, n := range c.nodes {
		if n != nil && !n.Placement.Redundancy().Complete {
			return false
		}
	}
	return true
}

// plain runs a command through a node of plain mode.
func plain(n *Node, args ...string) (string, error) {
	b := make([][]byte, len(args))
	for i, a := range args {
		b[i] = []byte(a)
	}
	w := &resp.Writer{Proto: 2}
	err := n.Forwarder.Group().Do(&fsm.Unit{Ops: []fsm.Op{{Cmd: commands[args[0]], Args: b, Slot: -1}}, Reply: w})
	return string(w.Buf), err
}

// TestWitnessFiles has a witness keep its log short with snapshots of a data node, fetch another one for a damaged one, and bring
// a data node up to date that was away from the beginning.
func TestWitnessFiles(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startWitnessed(t, 1<<20)
		c.stop(1)
		large := strings.Repeat("x", 1<<20)
		for i := range 50 {
			c.wait("a write", func() bool {
				r, err := plain(c.nodes[0], "SET", fmt.Sprint("k", i%4), large+fmt.Sprint(i))
				return err == nil && r == "+OK\r\n"
			})
		}
		first := func() uint64 {
			first, err := c.nodes[2].replicas.SharedLog().Group(core.PlainGroup).FirstIndex()
			if err != nil {
				t.Fatal(err)
			}
			return first
		}
		c.wait("the witness has cut its log", func() bool { return first() > 20 })
		content := func() string {
			found, err := filepath.Glob(filepath.Join(c.opts[2].Dir, "group-1", "snapshots", "*", "state.bin"))
			if err != nil || len(found) != 1 {
				t.Fatalf("snapshots %q, %v", found, err)
			}
			return found[0]
		}
		c.stop(2)
		damaged := content()
		f, err := os.OpenFile(damaged, os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteAt([]byte("y"), 1<<20)
			err = errors.Join(err, f.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
		c.start(2)
		c.wait("another snapshot is in the place of the damaged one", func() bool {
			_, err := os.Stat(damaged)
			return errors.Is(err, os.ErrNotExist)
		})
		content()
		c.wait("a write", func() bool { r, err := plain(c.nodes[0], "SET", "last", "value"); return err == nil && r == "+OK\r\n" })
		c.stop(0)
		c.start(1)
		c.wait("the other data node has all", func() bool { r, err := plain(c.nodes[1], "GET", "last"); return err == nil && r == "$5\r\nvalue\r\n" })
		for i := 46; i < 50; i++ {
			if r, err := plain(c.nodes[1], "GET", fmt.Sprint("k", i%4)); err != nil || !strings.HasSuffix(r, "x"+fmt.Sprint(i)+"\r\n") {
				t.Errorf("k%d: %d bytes, %v", i%4, len(r), err)
			}
		}
	})
}

// TestRebuildBesideWitness checks that a witness counts toward the majority that a rebuild waits
// for.
func TestRebuildBesideWitness(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startWitnessed(t, 0)
		c.wait("a write", func() bool { r, err := plain(c.nodes[0], "SET", "k", "v"); return err == nil && r == "+OK\r\n" })
		hasKey := func() bool { r, err := plain(c.nodes[1], "GET", "k"); return err == nil && r == "$1\r\nv\r\n" }
		c.wait("node 1 has the key", hasKey)
		if err := c.nodes[1].Groups()[core.PlainGroup].Snapshots.Save(); err != nil {
			t.Fatal(err)
		}
		c.stop(1)
		paths, _ := filepath.Glob(filepath.Join(c.opts[1].Dir, "group-1", "snapshots", "*", "state.bin"))
		if len(paths) != 1 || os.Truncate(paths[0], 20) != nil {
			t.Fatalf("cannot damage the snapshots %q", paths)
		}
		c.start(1)
		c.wait("node 1 has the key again, and votes", func() bool {
			g := c.nodes[1].Groups()[core.PlainGroup]
			return g != nil && !g.Recovering() && hasKey()
		})
	})
}

// TestWitnessAmongMembers has what concerns all members work with a witness among them.
func TestWitnessAmongMembers(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startWitnessed(t, 0)
		w := c.nodes[2].ID()
		if n := c.nodes[0].Map().Nodes[w]; n == nil || !n.Witness {
			t.Fatalf("the map has the witness as %+v", n)
		}
		// An election can delay or fail one change. A change that waits for the witness is always slow.
		c.wait("a change of users that does not wait for the witness", func() bool {
			users := slots.Users{Revision: c.nodes[0].Map().Users.Revision + 1, All: []slots.User{{Name: []byte("u")}}}
			began := time.Now()
			return c.nodes[0].Settings.SetUsers(t.Context(), users) == nil && time.Since(began) < settings.UsersTimeoutForTest
		})
		for i, n := range c.nodes[:2] {
			c.wait(fmt.Sprintf("node %d knows the one node that could lead next", i), func() bool {
				followers := n.Leadership.Followers() // Both data nodes, during an election.
				if slices.ContainsFunc(followers, func(f *slots.Node) bool { return f.Witness }) {
					t.Fatalf("node %d: the witness could lead next", i)
				}
				return len(followers) == 1
			})
		}
		if err := c.nodes[0].Leadership.RequestTransfer(t.Context(), w); err == nil {
			t.Error("leadership is given to a witness")
		}
		c.wait("leadership goes to the other data node", func() bool {
			before := c.nodes[0].Forwarder.Group().Here() != nil
			return c.nodes[0].Leadership.RequestTransfer(t.Context(), "") == nil && (c.nodes[0].Forwarder.Group().Here() != nil) != before
		})
	})
}

// TestWitnessRefused checks that a witness does not start without nodes to join.
func TestWitnessRefused(t *testing.T) {
	t.Parallel()
	o := Options{Dir: t.TempDir(), Cluster: true, Plain: true, Witness: true}
	if _, err := Open(o); err == nil {
		t.Error("a witness opens that has nobody to join")
	}
}
