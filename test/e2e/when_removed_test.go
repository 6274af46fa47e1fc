package e2e

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// TestRemovedNodesEnd: with quorate-when-removed exit a node that was removed ends and says why, whether it was there or comes back.
func TestRemovedNodesEnd(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true,
		Args: []string{"--cluster-node-timeout", "1000", "--quorate-when-removed", "exit"}})
	at := c.Addr(0)
	text(t, at, "SET", "k", "1")
	members, err := membersOf(at)
	must(t, err)
	forget := func(node int) {
		t.Helper()
		if r, err := wire.Once(context.Background(), at, patience, "CLUSTER", "FORGET", members[c.Addr(node)].ID); err != nil || string(r.Raw) != "+OK\r\n" {
			t.Fatalf("CLUSTER FORGET of node %d: %q, %v", node, r.Raw, err)
		}
	}
	ends := func(node int) {
		t.Helper()
		p := c.Node(node)
		select {
		case <-p.Exited():
		case <-time.After(patience):
			t.Fatalf("node %d runs on: %s", node, p.LogTail(10))
		}
		if log := p.LogTail(1); p.ExitCode() != 69 || !strings.Contains(log, "cannot continue: this node was removed from its cluster") {
			t.Errorf("node %d: status %d, last line %s", node, p.ExitCode(), log)
		}
	}
	must(t, c.Kill(2))
	forget(2)
	for range 2 {
		must(t, c.Node(2).Start())
		ends(2)
	}
	forget(1) // it runs
	ends(1)
	must(t, c.Node(1).Start())
	ends(1)
	left, err := membersOf(at)
	if err != nil || len(left) != 1 {
		t.Errorf("members: %v, %v", left, err)
	}
	if got := text(t, at, "GET", "k"); got != "1" {
		t.Errorf("k is %q", got)
	}
	// Its data are what it was removed with: without them it is a new node.
	must(t, c.Wipe(1))
	must(t, c.Node(1).Start())
	eventually(t, "it joins as a new one", func() error {
		left, err := membersOf(at)
		if err == nil && (len(left) != 2 || left[c.Addr(1)].ID == members[c.Addr(1)].ID) {
			err = fmt.Errorf("%v", left)
		}
		return err
	})
}

// TestResetDoesNotEnd: a node that leaves by CLUSTER RESET goes on as a new one, and ends when others remove it.
func TestResetDoesNotEnd(t *testing.T) {
	t.Parallel()
	c := startNodesHere(t)
	fourth := oneMore(t, c, "node4", "--quorate-when-removed", "exit")
	binary, err := harness.Binary()
	must(t, err)
	add := func() (id string) {
		t.Helper()
		if out, err := runTool("", binary, "cluster", "add", fourth, "--server", c.Addr(0)); err != nil {
			t.Fatalf("quorate cluster add: %v\n%s", err, out)
		}
		return text(t, fourth, "CLUSTER", "MYID")
	}
	before := add()
	r, err := wire.Once(context.Background(), fourth, patience, "CLUSTER", "RESET")
	if err != nil || string(r.Raw) != "+OK\r\n" {
		t.Fatalf("CLUSTER RESET: %q, %v", r.Raw, err)
	}
	after := add()
	if before == after {
		t.Errorf("the node is still %s", after)
	}
	if r, err := wire.Once(context.Background(), c.Addr(0), patience, "CLUSTER", "FORGET", after); err != nil || string(r.Raw) != "+OK\r\n" {
		t.Fatalf("CLUSTER FORGET: %q, %v", r.Raw, err)
	}
	eventually(t, "the node ends", func() error {
		if _, err := ask(fourth, "PING"); err == nil {
			return errors.New("it answers")
		}
		return nil
	})
}
