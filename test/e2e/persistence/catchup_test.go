package persistence

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/seeds"
)

// unfinished returns the directories of snapshots that a node is receiving or writing.
func unfinished(t *testing.T, c *harness.Cluster, node int) []string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join(c.Node(node).Dir(), "quorate-data", "group-*", "snapshots", "*.tmp"))
	e2e.Must(t, err)
	return found
}

// TestCatchUpKilled restarts a node under load after its shards' logs have been compacted several
// times. The node and the senders are killed during the snapshot transfers. It must catch up
// without any repair.
func TestCatchUpKilled(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	seed := seeds.New(t)
	rnd := rand.New(rand.NewPCG(seed, 1))
	c := e2e.StartCluster(t, "--quorate-snapshot-log-bytes", "2mb")
	own := e2e.Shards(t, c)
	// Create enough data for the transfer to take a while.
	value := noise(8 << 10)
	for _, h := range own {
		tag := h.Key("t", 0)
		e2e.Pipelined(t, c.Addr(h.Node), e2e.Scaled(2000, 800), func(i int) []string {
			return []string{"SET", fmt.Sprintf("{%s}%d", tag, i), value}
		})
	}
	e2e.Must(t, c.Kill(2))
	l := e2e.StartLoad(t, c.Addrs(), 4, "catch up", nil)
	away := func() {
		// Write more than the 16 MiB of log that a snapshot leaves, so that the log is not
		// sufficient.
		fill(t, c, own[:2], "while away", 20<<20)
		for i := range 2 {
			e2e.Save(t, c.Addr(i))
		}
	}
	away()
	installed := 0
	for round := range e2e.Scaled(6, 2) {
		e2e.Must(t, c.Restart(2))
		var left []string
		e2e.Eventually(t, "a snapshot is on its way", func() error {
			if left = unfinished(t, c, 2); len(left) > 0 {
				return nil
			}
			if n := snapshotsOf(t, c, 2, "Installed remote snapshot"); n > installed {
				installed = n
				return nil
			}
			return fmt.Errorf("nothing to be seen of one")
		})
		if rnd.IntN(3) == 0 {
			// The sender is node 0 or node 1.
			i := rnd.IntN(2)
			e2e.Must(t, c.Kill(i))
			e2e.Must(t, c.Restart(i))
		}
		e2e.Must(t, c.Kill(2))
		left = unfinished(t, c, 2)
		if round%2 == 1 {
			e2e.Must(t, c.WaitReady(context.Background()))
			away()
		}
		if len(left) == 0 {
			continue
		}
		e2e.Must(t, c.Restart(2))
		e2e.Eventually(t, "what was left is deleted", func() error {
			for _, dir := range left {
				if _, err := os.Stat(dir); err == nil {
					return fmt.Errorf("%s is there", dir)
				}
			}
			return nil
		})
		e2e.Must(t, c.Kill(2))
	}
	e2e.Must(t, c.Restart(2))
	e2e.Must(t, c.WaitReady(context.Background()))
	l.Wait(50)
	l.Finish()
	e2e.AwaitEqualReplicas(t, c)
	if n := snapshotsOf(t, c, 2, "Installed remote snapshot"); n == 0 {
		t.Error("no snapshot was installed")
	}
	for i := range c.Len() {
		log, err := os.ReadFile(c.Node(i).LogPath())
		e2e.Must(t, err)
		if strings.Contains(string(log), "would put data at risk") {
			t.Errorf("node %d stopped by itself", i+1)
		}
	}
}
