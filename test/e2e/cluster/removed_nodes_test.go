package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// TestRemovedNodesEnd checks that with quorate-when-removed exit, a removed node exits and logs
// why, whether it was running at the time or returns later.
func TestRemovedNodesEnd(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true,
			Args: []string{"--cluster-node-timeout", "1000", "--quorate-when-removed", "exit"}})
		at := c.Addr(0)
		e2e.Text(t, at, "SET", "k", "1")
		members, err := e2e.Members(at)
		e2e.Must(t, err)
		forget := func(node int) {
			t.Helper()
			if r, err := wire.Once(context.Background(), at, e2e.Timeout, "CLUSTER", "FORGET", members[c.Addr(node)].ID); err != nil || string(r.Raw) != "+OK\r\n" {
				t.Fatalf("CLUSTER FORGET of node %d: %q, %v", node, r.Raw, err)
			}
		}
		ends := func(node int) {
			t.Helper()
			p := c.Node(node)
			select {
			case <-p.Exited():
			case <-time.After(e2e.Timeout):
				t.Fatalf("node %d runs on: %s", node, p.LogTail(10))
			}
			if log := p.LogTail(1); p.ExitCode() != 69 || !strings.Contains(log, "cannot continue: this node was removed from its cluster") {
				t.Errorf("node %d: status %d, last line %s", node, p.ExitCode(), log)
			}
		}
		e2e.Must(t, c.Kill(2))
		forget(2)
		for range 2 {
			e2e.Must(t, c.Node(2).Start())
			ends(2)
		}
		forget(1) // a running node
		ends(1)
		e2e.Must(t, c.Node(1).Start())
		ends(1)
		left, err := e2e.Members(at)
		if err != nil || len(left) != 1 {
			t.Errorf("members: %v, %v", left, err)
		}
		if got := e2e.Text(t, at, "GET", "k"); got != "1" {
			t.Errorf("k is %q", got)
		}
		// The removal is tied to the data directory. Without it, the node is new.
		e2e.Must(t, c.Wipe(1))
		e2e.Must(t, c.Node(1).Start())
		e2e.Eventually(t, "it joins as a new one", func() error {
			left, err := e2e.Members(at)
			if err == nil && (len(left) != 2 || left[c.Addr(1)].ID == members[c.Addr(1)].ID) {
				err = fmt.Errorf("%v", left)
			}
			return err
		})
	})
}

// TestResetDoesNotEnd checks that a node that leaves with CLUSTER RESET continues as a new node,
// and exits only when others remove it.
func TestResetDoesNotEnd(t *testing.T) {
	t.Parallel()
	c := e2e.StartLoopbackCluster(t)
	fourth := oneMore(t, c, "node4", "--quorate-when-removed", "exit")
	binary, err := harness.Binary()
	e2e.Must(t, err)
	add := func() (id string) {
		t.Helper()
		if out, err := e2e.RunTool("", binary, "cluster", "add", fourth, "--server", c.Addr(0)); err != nil {
			t.Fatalf("quorate cluster add: %v\n%s", err, out)
		}
		return e2e.Text(t, fourth, "CLUSTER", "MYID")
	}
	before := add()
	r, err := wire.Once(context.Background(), fourth, e2e.Timeout, "CLUSTER", "RESET")
	if err != nil || string(r.Raw) != "+OK\r\n" {
		t.Fatalf("CLUSTER RESET: %q, %v", r.Raw, err)
	}
	after := add()
	if before == after {
		t.Errorf("the node is still %s", after)
	}
	if r, err := wire.Once(context.Background(), c.Addr(0), e2e.Timeout, "CLUSTER", "FORGET", after); err != nil || string(r.Raw) != "+OK\r\n" {
		t.Fatalf("CLUSTER FORGET: %q, %v", r.Raw, err)
	}
	e2e.Eventually(t, "the node ends", func() error {
		if _, err := e2e.Ask(fourth, "PING"); err == nil {
			return errors.New("it answers")
		}
		return nil
	})
}
