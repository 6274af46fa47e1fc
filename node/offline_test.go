package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/offline"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
)

// fill writes keys, waits until the running replicas have them, and returns them with their groups.
// A write is acknowledged by a majority, which need not include the node that a test recovers from.
func (c *cluster) fill(n int) map[string]uint32 {
	c.t.Helper()
	keys := map[string]uint32{}
	for i := range n {
		k := fmt.Sprint("k", i)
		c.wait("a write", func() bool {
			r, err := c.do("SET", k, "v"+k)
			return err == nil && r == "+OK\r\n"
		})
		keys[k] = c.nodes[0].Map().Slots[hashslot.Of([]byte(k))]
	}
	c.wait("every replica has the keys", func() bool {
		want := map[uint32]int{}
		for _, group := range keys {
			want[group]++
		}
		for _, n := range c.nodes {
			for group, count := range want {
				if n == nil || !slices.Contains(c.nodes[0].Map().Groups[group].Members, n.ID()) {
					continue
				}
				have := 0
				if g := n.Groups()[group]; g != nil {
					g.View(func(m *fsm.Machine) { have = m.Keyspace().Len() })
				}
				if have < count {
					return false
				}
			}
		}
		return true
	})
	return keys
}

// has waits until a key is there.
func (c *cluster) has(k string) {
	c.t.Helper()
	c.wait(k+" is there", func() bool {
		r, err := c.do("GET", k)
		if want := fmt.Sprintf("$%d\r\nv%s\r\n", len(k)+1, k); err == nil && r != want {
			c.t.Fatalf("GET %s: %q", k, r)
		}
		return err == nil
	})
}

// recover makes a node that is stopped a cluster of its own. An error comes before step fail, counted from 0.
func (c *cluster) recover(fail int, i int, more ...int) (*offline.Recovery, error) {
	o := offline.RecoverOptions{Dir: c.opts[i].Dir, Databases: c.opts[i].Databases, Progress: io.Discard}
	for _, j := range more {
		o.More = append(o.More, c.opts[j].Dir)
	}
	r, err := offline.OpenRecovery(context.Background(), o)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	r.Step = func(string) error {
		if fail--; fail == -1 {
			return errInterrupted
		}
		return nil
	}
	_, err = r.Run(context.Background())
	return r, err
}

var errInterrupted = errors.New("interrupted by the test")

// TestRecover: the only survivor of three goes on with everything that it has, wherever a recovery was broken off before. The
// others can't join it with their old data, and do without it.
func TestRecover(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 3)
		c.wait("all slots served", c.serves)
		keys := c.fill(60)
		c.wait("all have everything", func() bool { return c.nodes[0].Placement.Redundancy().Complete })
		old, cluster := c.nodes[2].ID(), c.nodes[2].Map().Cluster
		for i := range c.nodes {
			c.stop(i)
		}
		if _, err := c.recover(-1, 2, 1); !errors.Is(err, offline.ErrNoRecovery) {
			t.Errorf("two of three are recovered: %v", err)
		}
		if _, err := c.recover(-1, 2, 2); err == nil {
			t.Error("a node is added to itself")
		}
		broken := 0
		for ; ; broken++ {
			if kept, err := offline.FinishRecovery(c.opts[2].Dir); err != nil {
				t.Fatal(err)
			} else if kept != "" {
				break
			}
			r, err := c.recover(broken, 2)
			if err == nil {
				break
			} else if !errors.Is(err, errInterrupted) {
				t.Fatal(err)
			}
			if r.Lost != nil || len(r.Groups) != 3 || r.Groups[0].Whole() || r.Groups[0].Voters != 3 || r.Groups[0].Written.IsZero() {
				t.Errorf("it has %+v and lacks %v", r.Groups, r.Lost)
			}
		}
		if broken < 4 {
			t.Errorf("only %d steps", broken)
		}
		if _, err := c.recover(-1, 2); !errors.Is(err, offline.ErrNoRecovery) {
			t.Errorf("a node alone is recovered: %v", err)
		}
		c.start(2)
		c.wait("it serves alone", c.serves)
		for k := range keys {
			c.has(k)
		}
		if m := c.nodes[2].Map(); c.nodes[2].ID() != old || m.Cluster == cluster || len(m.Nodes) != 1 {
			t.Errorf("node %s of %s has become %s of %+v", old, cluster, c.nodes[2].ID(), m)
		}
		kept, err := filepath.Glob(filepath.Join(c.opts[2].Dir, offline.BeforePrefix+"-*", "node.json"))
		if err != nil || len(kept) != 1 {
			t.Errorf("what was there before is in %v: %v", kept, err)
		}
		if err := os.RemoveAll(c.opts[0].Dir); err != nil {
			t.Fatal(err)
		}
		c.start(0) // without any data
		c.wait("the new node is a member", func() bool { return c.nodes[2].Map().Nodes[c.nodes[0].ID()] != nil })
		c.wait("and has the data", func() bool { return c.nodes[2].Placement.Redundancy().Complete && len(c.nodes[0].Groups()) == 3 })
		c.start(1) // with the old data
		c.wait("it hears that it serves no more", func() bool { return c.nodes[1].core.Refusal() != "" })
		if m := c.nodes[2].Map(); m.Nodes[c.nodes[1].ID()] != nil || c.nodes[1].core.AdvertisedCluster() != cluster {
			t.Errorf("a node with data of the old cluster has joined: %+v", m)
		}
		c.stop(1)
		for k := range keys {
			c.has(k)
		}
	})
}

// TestRecoverFromTwo: of five nodes two are left, and the newest copy of each group counts. Slots of groups that neither has
// are named, and nobody serves them.
func TestRecoverFromTwo(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startCluster(t, 5)
		c.wait("all slots served", c.serves)
		first := c.fill(40)
		c.wait("all have everything", func() bool { return c.nodes[0].Placement.Redundancy().Complete })
		m := c.nodes[0].Map()
		a, b := c.nodes[3].ID(), c.nodes[4].ID()
		c.stop(3) // its copies get old
		c.wait("four serve", c.serves)
		for k := range first {
			if slices.Contains(m.Groups[first[k]].Members, b) {
				c.wait("a later write", func() bool { r, err := c.do("APPEND", k, ""); return err == nil && r[0] == ':' })
			}
		}
		c.wait("the fifth has it", func() bool {
			for id, g := range c.nodes[4].Groups() {
				if leader := m.Groups[id]; leader == nil || !g.Startup.Complete() {
					return false
				}
			}
			return true
		})
		for i := range c.nodes {
			c.stop(i)
		}
		r, err := c.recover(-1, 3, 4)
		if err != nil {
			t.Fatal(err)
		}
		c.start(3)
		c.wait("it serves what there is", func() bool {
			_, served := c.nodes[3].Map().Assigned()
			return served == r.Slots() && served > 0
		})
		here := 0
		for k, group := range first {
			members := m.Groups[group].Members
			slot := int(hashslot.Of([]byte(k)))
			lost := slices.ContainsFunc(r.Lost, func(x slots.Range) bool { return x.First <= slot && slot <= x.Last })
			if has := slices.Contains(members, a) || slices.Contains(members, b); has == lost {
				t.Errorf("slot %d: a survivor has it: %v, and it is lost: %v", slot, has, lost)
			}
			if lost {
				continue
			}
			here++
			c.has(k)
		}
		if here == 0 {
			t.Error("nothing was there to be recovered")
		}
	})
}

// TestRecoverPlainWithLostShard recovers a plain server from a node that lacks one of its shards.
// Plain mode has no command that assigns slots, so the recovery must make them available itself.
func TestRecoverPlainWithLostShard(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 5, func(_ int, o *Options) { o.Plain, o.InitialGroups = true, 1 })
		c.wait("the cluster is complete", c.complete)
		c.wait("two shards are requested", func() bool {
			_, err := c.nodes[0].Slots.SetShards(t.Context(), 2, 0)
			return err == nil || c.nodes[0].Map().Sharded()
		})
		survivor := -1
		c.wait("a node knows the second shard, and has only the first", func() bool {
			survivor = slices.IndexFunc(c.nodes, func(n *Node) bool {
				m, groups := n.Map(), n.Groups()
				if slots.Count(m.RangesOf(2)) != hashslot.Count/2 || slices.Contains(m.Groups[2].Members, n.ID()) || groups[slots.FirstGroup] == nil {
					return false
				}
				moved := false
				groups[slots.FirstGroup].View(func(machine *fsm.Machine) {
					owned, _ := machine.Owned()
					sealed, _ := machine.Transfer.Sealed()
					moved = owned != nil && sealed == nil && !owned.Has(uint16(m.RangesOf(2)[0].First))
				})
				return moved
			})
			return survivor >= 0
		})
		for i := range c.nodes {
			c.stop(i)
		}
		r, err := c.recover(-1, survivor)
		if err != nil {
			t.Fatal(err)
		}
		if r.Lost == nil || r.Slots() != hashslot.Count {
			t.Fatalf("the recovery reports %v as lost, and serves %d slots", r.Lost, r.Slots())
		}
		c.start(survivor)
		key := []byte("{" + hashslot.Tag(uint16(r.Lost[0].First)) + "}k")
		c.wait("a lost slot accepts writes", func() bool {
			g, w := c.nodes[survivor].Groups()[slots.FirstGroup], &resp.Writer{Proto: 2}
			set := fsm.Op{Cmd: commands["SET"], Args: [][]byte{[]byte("SET"), key, []byte("v")}}
			return g != nil && g.Do(&fsm.Unit{Ops: []fsm.Op{set}, Reply: w}) == nil && string(w.Buf) == "+OK\r\n"
		})
	})
}

// TestRecoverPlainNeedsFirstShard checks that a plain server is not recovered without its first
// shard, because it could not answer any command for a key.
func TestRecoverPlainNeedsFirstShard(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, func(_ int, o *Options) { o.Plain, o.InitialGroups = true, 2 })
		c.wait("the cluster is complete", c.complete)
		c.wait("the node has data of the second shard", func() (has bool) {
			if g := c.nodes[0].Groups()[2]; g != nil {
				g.View(func(m *fsm.Machine) { has = m.Index() > 0 })
			}
			return has
		})
		dir := c.opts[0].Dir
		for i := range c.nodes {
			c.stop(i)
		}
		id, err := datadir.ReadIdentity(dir)
		if err != nil {
			t.Fatal(err)
		}
		delete(id.Groups, slots.FirstGroup)
		if err := errors.Join(id.Save(), os.RemoveAll(datadir.GroupDir(dir, slots.FirstGroup))); err != nil {
			t.Fatal(err)
		}
		if _, err := c.recover(-1, 0); err == nil || !strings.Contains(err.Error(), "data of shard 1") {
			t.Fatalf("the recovery returns %v, want a refusal that names shard 1", err)
		}
	})
}
