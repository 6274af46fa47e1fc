package migration

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/seeds"
)

// caughtUp returns nil if every group has a leader and all nodes have caught up.
func caughtUp(c *harness.Cluster) error {
	first := map[string]map[string]string{}
	for i := range c.Len() {
		groups, err := e2e.GroupInfo(c.Addr(i))
		if err != nil {
			return err
		}
		if len(groups) != c.Len()+1 {
			return fmt.Errorf("%s has %d replicas", c.Addr(i), len(groups))
		}
		if i == 0 {
			first = groups
		}
		for name, g := range groups {
			var applied, behind int
			_, err1 := fmt.Sscan(g["applied"], &applied)
			_, err2 := fmt.Sscan(first[name]["applied"], &behind)
			if err := errors.Join(err1, err2); err != nil {
				return err
			}
			if applied+1000 < behind { // Allow for concurrent writes.
				return fmt.Errorf("%s of %s has applied %d, the first node %d", name, c.Addr(i), applied, behind)
			}
		}
	}
	return nil
}

// TestUpgrade performs rolling upgrades from the first release and rollbacks, in random node order
// under load. In between, it kills nodes, takes snapshots and wipes a disk. Finally the feature
// level rises, and the first release refuses the data.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	old := e2e.ReleasedBinary(t)
	current, err := harness.Binary()
	e2e.Must(t, err)
	seed := seeds.New(t)
	rnd := rand.New(rand.NewPCG(seed, 1))
	ctx := context.Background()
	c := harness.New(t, harness.Options{Binary: old, Loopback: true, Args: []string{"--enable-debug-command", "yes", "--quorate-snapshot-log-bytes", "1mb"}})
	l := e2e.StartLoad(t, c.Addrs(), 8, "upgrade", nil)
	l.Wait(200)
	replace := func(path string, args ...string) {
		t.Helper()
		for n, i := range rnd.Perm(c.Len()) {
			node := c.Node(i)
			e2e.Must(t, c.Terminate(i))
			if n == c.Len()-1 {
				e2e.Must(t, c.Wipe(i)) // it joins as a new node
			}
			node.SetBinary(path)
			node.SetArgs(args...)
			e2e.Must(t, node.Start())
			e2e.Must(t, c.WaitReady(ctx))
			l.Wait(100)
			e2e.Eventually(t, "all replicas are up to date", func() error { return caughtUp(c) })
			if rnd.IntN(2) == 0 {
				// This takes snapshots, and is refused while an automatic one is running.
				e2e.AwaitText(t, c.Addr(rnd.IntN(c.Len())), "BGREWRITEAOF")
			}
			victim := rnd.IntN(c.Len())
			e2e.Must(t, c.Restart(victim)) // a kill
			e2e.Must(t, c.WaitReady(ctx))
			e2e.Eventually(t, "all replicas are up to date after a kill", func() error { return caughtUp(c) })
		}
	}
	for range e2e.Scaled(3, 0) { // Only long runs, such as "make upgrade", make these round trips.
		replace(current, "--quorate-feature-level", "1")
		for i := range c.Len() {
			e2e.Must(t, e2e.CheckFeatureLevel(c.Addr(i), 1))
		}
		replace(old)
	}
	replace(current)
	for i := range c.Len() {
		e2e.Eventually(t, "the feature level rises", func() error { return e2e.CheckFeatureLevel(c.Addr(i), int(rules.Newest)) })
	}
	l.Wait(200)
	l.Finish()
	e2e.AwaitEqualReplicas(t, c)

	// The first release can no longer join, and leaves the data unchanged.
	e2e.Must(t, c.Terminate(1))
	node := c.Node(1)
	node.SetBinary(old)
	e2e.Must(t, node.Start())
	<-node.Exited()
	if log, err := os.ReadFile(node.LogPath()); err != nil || !strings.Contains(string(log), "the node's identity in") {
		t.Errorf("the first release says nothing of newer data: %v", err)
	}
	node.SetBinary(current)
	e2e.Must(t, node.Start())
	e2e.Must(t, c.WaitReady(ctx))
	e2e.AwaitEqualReplicas(t, c)
	l.Check()
}

// TestUpgradePlain is like TestUpgrade, for a single node.
func TestUpgradePlain(t *testing.T) {
	t.Parallel()
	old := e2e.ReleasedBinary(t)
	current, err := harness.Binary()
	e2e.Must(t, err)
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Binary: old, Args: []string{"--enable-debug-command", "yes"}})
	node, addr := c.Node(0), c.Addr(0)
	for n, step := range []struct {
		path  string
		args  []string
		level int
	}{{old, nil, 0}, {current, []string{"--quorate-feature-level", "1"}, 1}, {old, nil, 0}, {current, nil, int(rules.Newest)}, {current, []string{"--quorate-feature-level", "1"}, int(rules.Newest)}} {
		e2e.Must(t, c.Terminate(0))
		node.SetBinary(step.path)
		node.SetArgs(step.args...)
		e2e.Must(t, node.Start())
		e2e.Must(t, c.WaitReady(context.Background()))
		if got, _ := e2e.Reply(t, addr, "RPUSH", "steps", fmt.Sprint(n)).Int(); got != int64(n+1) {
			t.Errorf("step %d: the list has %d elements", n, got)
		}
		if step.level > 0 {
			e2e.Eventually(t, "the feature level", func() error { return e2e.CheckFeatureLevel(addr, step.level) })
		}
	}
}
