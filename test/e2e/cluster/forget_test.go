package cluster

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// TestForgetOne checks that CLUSTER FORGET and "quorate cluster remove" remove only the named node
// when several nodes of a server in plain mode are down. Another node may fail as soon as they
// return. A running node can also be removed.
func TestForgetOne(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true, Nodes: 5, Args: []string{"--cluster-node-timeout", "1000"}})
	at := c.Addr(0)
	e2e.Eventually(t, "five vote", func() error {
		votes, err := e2e.InfoOf(at, "quorate", "voters")
		if complete, _ := e2e.InfoOf(at, "quorate", "cluster_complete"); err == nil && (votes != "5" || complete != "yes") {
			err = fmt.Errorf("%s vote, complete: %s", votes, complete)
		}
		return err
	})
	members, err := e2e.Members(at)
	e2e.Must(t, err)
	forget := func(node int) {
		t.Helper()
		began := time.Now()
		r, err := wire.Once(context.Background(), at, e2e.Timeout, "CLUSTER", "FORGET", members[c.Addr(node)].ID)
		if err != nil || string(r.Raw) != "+OK\r\n" {
			t.Fatalf("CLUSTER FORGET of node %d: %q, %v", node, r.Raw, err)
		}
		t.Logf("node %d was forgotten after %v", node, time.Since(began))
	}
	e2e.Must(t, c.Kill(3))
	e2e.Must(t, c.Kill(4))
	binary, err := harness.Binary()
	e2e.Must(t, err)
	if out, err := e2e.RunTool("", binary, "cluster", "remove", c.Addr(4), "--server", at); err != nil {
		t.Fatalf("quorate cluster remove: %v\n%s", err, out)
	}
	left, err := e2e.Members(at)
	e2e.Must(t, err)
	if _, there := left[c.Addr(3)]; !there || len(left) != 4 {
		t.Fatalf("the members that are left: %v", left)
	}
	// All three voters are up, so one more can fail and be forgotten before the other one returns.
	e2e.Must(t, c.Kill(2))
	e2e.Text(t, at, "SET", "k", "1")
	forget(2)
	e2e.Text(t, at, "SET", "k", "2")
	e2e.Must(t, c.Restart(3))
	e2e.Eventually(t, "the one that was away is a member as before, and votes", func() error {
		left, err := e2e.Members(at)
		votes, _ := e2e.InfoOf(at, "quorate", "voters")
		if err == nil && (left[c.Addr(3)].ID != members[c.Addr(3)].ID || !left[c.Addr(3)].Up || len(left) != 3 || votes != "3") {
			err = fmt.Errorf("%s vote: %v", votes, left)
		}
		return err
	})
	forget(3) // a running node
	if votes, err := e2e.InfoOf(at, "quorate", "voters"); err != nil || votes != "1" {
		t.Errorf("of two nodes %s vote: %v", votes, err)
	}
	e2e.Text(t, at, "SET", "k", "3")

	alone := e2e.StartStandalone(t)
	if _, err := e2e.Ask(alone.Addr(0), "CLUSTER", "FORGET", strings.Repeat("0", 40)); err == nil || !strings.Contains(err.Error(), "cluster support disabled") {
		t.Errorf("a server alone: %v", err)
	}
	if _, err := e2e.Ask(at, "CLUSTER", "FORGET", strings.Repeat("0", 40)); err == nil || !strings.Contains(err.Error(), "Unknown node") {
		t.Errorf("a node that isn't there: %v", err)
	}
}
