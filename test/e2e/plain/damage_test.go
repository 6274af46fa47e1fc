package plain

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

const balance = "balance-of-1000000"

// damageBalance waits for a file of a running node that contains the balance, and flips one bit of it.
func damageBalance(t *testing.T, node *harness.Process, pattern string) {
	t.Helper()
	e2e.Eventually(t, "a file has the balance", func() error {
		names, err := filepath.Glob(filepath.Join(node.Dir(), "quorate-data", pattern))
		for _, name := range names {
			content, _ := os.ReadFile(name) // It may have been deleted.
			if at := bytes.Index(content, []byte(balance)); at >= 0 {
				f, err := os.OpenFile(name, os.O_WRONLY, 0)
				e2e.Must(t, err)
				at += len(balance) - 1
				_, err = f.WriteAt([]byte{content[at] ^ 4}, int64(at))
				return errors.Join(err, f.Close())
			}
		}
		return fmt.Errorf("none of %v has; %v", names, err)
	})
}

// TestPrimaryRepairsItsFiles damages what a running primary will send to a replica. No node may serve the
// wrong value or be blamed for it, and the primary's files must be intact at its next start.
func TestPrimaryRepairsItsFiles(t *testing.T) {
	for name, pattern := range map[string]string{"log": "log/*.log", "snapshot": "group-1/snapshots/*[0-9]/state.bin"} {
		t.Run(name, func(t *testing.T) {
			simulation.Run(t, func(t *testing.T) {
				c := startShards(t, 3, 1)
				primary := e2e.LeaderOf(t, c)
				addr, replica := c.Addr(primary), (primary+1)%3
				e2e.Must(t, c.Terminate(replica))
				for i := range 24 { // The balance then leaves the cache, and a snapshot truncates the log.
					if e2e.Text(t, addr, "SET", "filler", strings.Repeat("x", 1<<20)); i == 2 {
						e2e.Text(t, addr, "SET", "balance", balance)
					}
				}
				if name == "snapshot" {
					e2e.Text(t, addr, "BGREWRITEAOF")
				}
				damageBalance(t, c.Node(primary), pattern)
				// The repair must not need a majority, because the majority needs the repair.
				e2e.Must(t, errors.Join(c.Restart(replica), c.Kill((primary+2)%3)))
				e2e.AwaitText(t, addr, "SET", "filler", "x")
				e2e.Must(t, errors.Join(c.Restart((primary+2)%3), c.WaitReady(t.Context())))
				e2e.Eventually(t, "the primary has repaired its file", func() error {
					if !strings.Contains(c.Node(primary).LogTail(1000), "the damaged file has been replaced") {
						return errors.New("its log does not say so")
					}
					return nil
				})
				e2e.Must(t, errors.Join(c.Kill(primary), c.Restart(primary), c.WaitReady(t.Context())))
				for i := range c.Len() {
					if got := e2e.Text(t, c.Addr(i), "GET", "balance"); got != balance {
						t.Errorf("node %d has %q", i, got)
					}
				}
				if logs := c.LogTails(1000); strings.Contains(logs, "discarding its data") || strings.Contains(logs, "the log was damaged") {
					t.Error("a node has discarded data")
				}
			})
		})
	}
}

// TestPromotionRepairsFiles promotes a replica whose memory is intact. The promotion loads its files.
func TestPromotionRepairsFiles(t *testing.T) {
	for name, pattern := range map[string]string{"log": "log/*.log", "snapshot": "group-1/snapshots/*[0-9]/state.bin"} {
		t.Run(name, func(t *testing.T) {
			simulation.Run(t, func(t *testing.T) {
				c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 2})
				primary, replica := c.Addr(0), c.Addr(1)
				e2e.ReplicaOf(t, replica, primary)
				awaitVoters(t, 1, primary, replica)
				e2e.Text(t, primary, "SET", "balance", balance)
				if e2e.Text(t, replica, "GET", "balance"); name == "snapshot" {
					e2e.Text(t, replica, "BGREWRITEAOF")
				}
				e2e.Text(t, primary, "SET", "last", "write")
				damageBalance(t, c.Node(1), pattern)
				e2e.Must(t, c.Terminate(0))
				e2e.AwaitText(t, replica, "REPLICAOF", "NO", "ONE")
				e2e.Must(t, errors.Join(c.Kill(1), c.Restart(1)))
				if got := e2e.AwaitText(t, replica, "GET", "balance"); got != balance {
					t.Errorf("the balance is %q", got)
				}
			})
		})
	}
}

// TestFounderLosesMembership damages an entry from the time when the first node was the only voter.
// What is left of its log does not name the other nodes.
func TestFounderLosesMembership(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 3})
	e2e.Text(t, c.Addr(0), "SET", "balance", balance)
	e2e.ReplicaOf(t, c.Addr(1), c.Addr(0))
	e2e.ReplicaOf(t, c.Addr(2), c.Addr(0))
	awaitVoters(t, 3, c.Addrs()...)
	e2e.Must(t, c.Terminate(0))
	damageBalance(t, c.Node(0), "log/*.log")
	e2e.AwaitText(t, c.Addr(e2e.LeaderOf(t, c)), "SET", "later", "write")

	bin, err := harness.Binary()
	e2e.Must(t, err)
	out, err := e2e.RunTool("", bin, "log", "repair", "--dir", c.Node(0).Dir(), "--vote")
	if err == nil || !strings.Contains(fmt.Sprint(out, err), "use --vote on another node") {
		t.Errorf("the node may elect itself: %v\n%s", err, out)
	}
	e2e.Must(t, c.Restart(0))
	awaitVoters(t, 3, c.Addrs()...)
	for _, addr := range c.Addrs() {
		if got := e2e.AwaitText(t, addr, "GET", "balance") + e2e.Text(t, addr, "GET", "later"); got != balance+"write" {
			t.Errorf("%s has %q", addr, got)
		}
	}
}

// TestRebuildWithOutdatedMembers damages the snapshot of a node whose files name a replaced peer.
func TestRebuildWithOutdatedMembers(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const snapshot = "group-1/snapshots/*[0-9]/state.bin"
		c := startShards(t, 3, 1)
		e2e.Text(t, c.Addr(2), "SET", "balance", balance)
		e2e.Text(t, c.Addr(2), "GET", "balance")
		e2e.Text(t, c.Addr(2), "BGREWRITEAOF")
		damageBalance(t, c.Node(2), snapshot)
		e2e.Must(t, errors.Join(c.Kill(1), c.Wipe(1), c.Restart(1), c.WaitReady(t.Context())))
		awaitVoters(t, 3, c.Addrs()...)
		e2e.Must(t, c.Kill(2))
		damageBalance(t, c.Node(2), "log/*.log")
		e2e.Must(t, c.Restart(2))
		e2e.Eventually(t, "the replica is rebuilt", func() error {
			if !strings.Contains(c.Node(2).LogTail(1000), "group-1: the log has all committed entries again") {
				return errors.New("its log does not say so")
			}
			return nil
		})
		if got := e2e.AwaitText(t, c.Addr(2), "GET", "balance"); got != balance {
			t.Errorf("the balance is %q", got)
		}
		if !strings.Contains(c.Node(2).LogTail(1000), "a replica's snapshot is damaged") {
			t.Error("the node has not found the damage")
		}
	})
}
