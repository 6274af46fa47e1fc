package node

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/storage"
)

// TestOneReplicaGivesUpAtATime: all replicas of a group hear at the same moment that their state is wrong. What clients have
// written is still there afterwards, and the group serves.
func TestOneReplicaGivesUpAtATime(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, calm)
		c.wait("all slots served", c.serves)
		if _, err := c.do("SET", "kept", "value"); err != nil {
			t.Fatal(err)
		}
		for _, n := range c.nodes {
			c.wait("all have the key", func() bool { return valueAt(n, "kept") == "value" })
		}
		var all sync.WaitGroup
		for _, n := range c.nodes {
			all.Go(func() { storage.RebuildReplicaForTest(&n.Repair, n.Router.GroupOf([]byte("kept")), "a test says so") })
		}
		all.Wait()
		for _, n := range c.nodes {
			c.wait("all have the key again, and vote", func() bool {
				g := n.Router.GroupOf([]byte("kept"))
				return valueAt(n, "kept") == "value" && !g.Recovering()
			})
			if n.Repair.Compared().Renewed != 1 {
				t.Errorf("renewed %d times", n.Repair.Compared().Renewed)
			}
		}
		c.wait("all slots served", c.serves)
	})
}

// TestDamagedSnapshotAtStart checks that a node rebuilds the replica, but only if the others can spare it.
func TestDamagedSnapshotAtStart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, calm)
		c.wait("all slots served", c.serves)
		if _, err := c.do("SET", "kept", "value"); err != nil {
			t.Fatal(err)
		}
		c.wait("node 2 has the key", func() bool { return valueAt(c.nodes[2], "kept") == "value" })
		g := c.nodes[2].Router.GroupOf([]byte("kept"))
		if err := g.Snapshots.Save(); err != nil {
			t.Fatal(err)
		}
		c.stop(1)
		c.stop(2)
		paths, _ := filepath.Glob(filepath.Join(datadir.GroupDir(c.opts[2].Dir, g.ID()), "snapshots", "*", "state.bin"))
		if len(paths) != 1 || os.Truncate(paths[0], 20) != nil {
			t.Fatalf("cannot damage the snapshots %q", paths)
		}
		c.start(2)
		time.Sleep(10 * time.Second) // The files must stay for longer than the node waits between attempts.
		if _, err := os.Stat(paths[0]); err != nil {
			t.Errorf("the files were discarded while only one other replica was running: %v", err)
		}
		c.start(1)
		c.wait("node 2 has the key again, and votes", func() bool {
			g := c.nodes[2].Router.GroupOf([]byte("kept"))
			return g != nil && valueAt(c.nodes[2], "kept") == "value" && !g.Recovering()
		})
	})
}

// TestDamagedMapSnapshotAtStart checks that a node copies the slot map again, and keeps its shards.
func TestDamagedMapSnapshotAtStart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, calm)
		c.wait("all slots served", c.serves)
		if _, err := c.do("SET", "kept", "value"); err != nil {
			t.Fatal(err)
		}
		c.wait("enough entries for a snapshot", func() bool {
			for range 200 {
				for _, n := range c.nodes {
					_, _ = n.Control().Apply([]byte(`{"v":1}`)) // An empty change, which only the leader accepts.
				}
			}
			return c.nodes[2].Control().Status().LastIndex > 1100
		})
		var paths []string
		c.wait("node 2 has a snapshot of the map", func() bool {
			paths, _ = filepath.Glob(filepath.Join(datadir.GroupDir(c.opts[2].Dir, datadir.ControlGroup), "snapshots", "*[0-9]", "state.bin"))
			return len(paths) == 1
		})
		c.stop(2)
		if err := os.Truncate(paths[0], 20); err != nil {
			t.Fatal(err)
		}
		c.start(2)
		c.wait("node 2 has the map and the key, and votes", func() bool {
			n := c.nodes[2]
			return n.Control() != nil && !n.Control().Recovering() && valueAt(n, "kept") == "value"
		})
	})
}

// TestFollowerRepairsLastEntry damages the last entry of an idle shard. The repair needs another
// entry, which only the leader can add.
func TestFollowerRepairsLastEntry(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		const value = "the value of the last entry"
		c := startClusterWith(t, 3, calm)
		c.wait("all slots served", c.serves)
		if _, err := c.do("SET", "last", value); err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(c.nodes, func(n *Node) bool { return !n.Router.GroupOf([]byte("last")).Leading() })
		c.wait("the follower has the key", func() bool { return valueAt(c.nodes[i], "last") == value })
		paths, _ := filepath.Glob(filepath.Join(datadir.SharedLogDir(c.opts[i].Dir), "*.log"))
		content, err := os.ReadFile(paths[0])
		if err != nil {
			t.Fatal(err)
		}
		f, err := os.OpenFile(paths[0], os.O_WRONLY, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt([]byte("T"), int64(bytes.Index(content, []byte(value))))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := errors.Join(err, f.Close(), c.nodes[i].Router.GroupOf([]byte("last")).RepairFiles(ctx)); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(paths[0]); err == nil {
			t.Error("the damaged file is still there")
		}
	})
}

// TestUnsoundReplicaHasNoSay: a leader whose state is wrong isn't outvoted with the help of a replica that lacks the data itself.
func TestUnsoundReplicaHasNoSay(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startClusterWith(t, 3, calm)
		c.wait("all slots served", c.serves)
		const key = "damaged"
		for _, value := range []string{"1", "2"} {
			if _, err := c.do("SET", key, value); err != nil {
				t.Fatal(err)
			}
		}
		var leader *Node
		var others []*Node
		for _, n := range c.nodes {
			c.wait("all have the key", func() bool { return valueAt(n, key) == "2" })
			if n.Router.GroupOf([]byte(key)).Serving() != 0 {
				leader = n
			} else {
				others = append(others, n)
			}
		}
		group := leader.Router.GroupOf([]byte(key)).ID()
		storage.DiscardingForTest(&others[0].Repair).Store(group, true)
		leader.Router.GroupOf([]byte(key)).Comparison.Damage(0, []byte(key))
		for _, cmd := range [][]string{{"DEL", key}, {"SET", key, "3"}, {"SET", key, "4"}} {
			if _, err := c.do(cmd...); err != nil {
				t.Fatal(err)
			}
		}
		for _, n := range others {
			c.wait("the followers refuse what it has proposed", func() bool { _, refused := storage.RefusalsForTest(&n.Repair).Load(group); return refused })
		}
		of, _ := storage.RefusalsForTest(&others[1].Repair).Load(group)
		if said, unsound := storage.PollVotersForTest(&others[1].Repair, t.Context(), others[1].Router.GroupOf([]byte(key)), of.(*storage.RefusalForTest)); said != storage.NoOpinionForTest || !unsound {
			t.Errorf("opinion %d, unsound %v", said, unsound)
		}
		storage.DiscardingForTest(&others[0].Repair).Delete(group)
		c.wait("the leader is outvoted", func() bool { return leader.Repair.Compared().Renewed == 1 })
		c.wait("all slots served", c.serves)
	})
}
