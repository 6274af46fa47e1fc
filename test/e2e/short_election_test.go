package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/test/harness"
)

// usualFailover are the default settings for failover, which the harness otherwise shortens.
var usualFailover = []string{"--cluster-node-timeout", "15000", "--quorate-spread-leaders-after", "300", "--enable-debug-command", "yes"}

// startWithReplicas starts three masters with one replica each, and waits until all can lead.
func startWithReplicas(t *testing.T) *harness.Cluster {
	t.Helper()
	c := harness.New(t, harness.Options{Kind: harness.Created{Replicas: 1}, Nodes: 6, Loopback: true, Args: usualFailover})
	must(t, c.WaitLeaders(t.Context(), c.Addrs()[:3]...))
	eventually(t, "the cluster is complete", func() error {
		if r, err := ask(c.Addr(0), "CLUSTER", "INFO"); err != nil || !strings.Contains(string(r.Str), "quorate_complete:yes") {
			return fmt.Errorf("%q, %v", r.Str, err)
		}
		return nil
	})
	return c
}

// TestReshardDuringElections runs redis-cli --cluster reshard while the source, the target and the
// third master lose their leadership in turn. redis-cli reads the roles once and stops at the
// first error.
func TestReshardDuringElections(t *testing.T) {
	cli := tool(t, "redis-cli")
	c := startWithReplicas(t)
	source, target := text(t, c.Addr(0), "CLUSTER", "MYID"), text(t, c.Addr(1), "CLUSTER", "MYID")
	first := home{first: 0, last: 999}
	for i := range 100 {
		text(t, c.Addr(0), "SET", first.key("k", i), "v")
	}
	done := make(chan struct{})
	var elections sync.WaitGroup
	elections.Go(func() {
		// Start once redis-cli has read the roles, and continue as the slots move.
		for node, moved := 0, 1; ; {
			select {
			case <-done:
				return
			default:
			}
			if r, _ := ask(c.Addr(2), "CLUSTER", "NODES"); strings.Contains(string(r.Str), " 0-") && lowestSlot(string(r.Str), source) >= moved {
				_, _ = ask(c.Addr(node%3), "DEBUG", "STEPDOWN") // fails during another election
				node, moved = node+1, moved+100
			}
		}
	})
	out, err := runTool("", cli, "--cluster", "reshard", c.Addr(0), "--cluster-from", source, "--cluster-to", target, "--cluster-slots", "1000", "--cluster-yes")
	close(done)
	elections.Wait()
	if err != nil {
		t.Fatalf("reshard: %v\n%s", err, out[max(0, len(out)-400):])
	}
	must(t, c.WaitLeaders(t.Context(), c.Addrs()[:3]...))
	for i := range 100 {
		text(t, c.Addr(1), "GET", first.key("k", i))
	}
}

// lowestSlot returns the first slot of a node in a reply of CLUSTER NODES, or 0 if it has none.
func lowestSlot(nodes, id string) (slot int) {
	for line := range strings.Lines(nodes) {
		if f := strings.Fields(line); len(f) > 8 && f[0] == id {
			first, _, _ := strings.Cut(f[8], "-")
			slot, _ = strconv.Atoi(first)
		}
	}
	return slot
}

// TestSetSlotAtFormerMaster checks that a node that has just become a replica accepts the
// SETSLOT NODE that redis-cli sends to all masters, while other replicas refuse it as in Redis.
func TestSetSlotAtFormerMaster(t *testing.T) {
	c := startWithReplicas(t)
	master, owner := c.Addr(2), text(t, c.Addr(0), "CLUSTER", "MYID")
	replica, _, _ := strings.Cut(strings.Fields(reply(t, master, "CLUSTER", "REPLICAS", text(t, master, "CLUSTER", "MYID")).Strings()[0])[1], "@")
	if r, _ := ask(replica, "CLUSTER", "SETSLOT", "0", "IMPORTING", owner); !strings.Contains(string(r.Str), "only with masters") {
		t.Errorf("SETSLOT at a replica: %q", r.Raw)
	}
	text(t, replica, "CLUSTER", "FAILOVER")
	eventually(t, "the master is a replica", func() error {
		if role, err := flags(master, master); role != "slave" {
			return fmt.Errorf("%q, %v", role, err)
		}
		return nil
	})
	text(t, master, "CLUSTER", "SETSLOT", "0", "NODE", owner)
}

// TestKeylessScriptDuringElection sends a script without keys to a master right after it has lost
// its leadership, both with and without slots.
func TestKeylessScriptDuringElection(t *testing.T) {
	c := startNodesHere(t, append([]string{"--quorate-initial-groups", "1"}, usualFailover...)...)
	must(t, c.Divide(t.Context(), 1))
	for _, addr := range c.Addrs() {
		eventually(t, "scripts without keys run", func() error { return runsScripts(addr) })
	}
	for range 3 {
		for _, addr := range c.Addrs() {
			eventually(t, "the node steps down", func() error { return second(ask(addr, "DEBUG", "STEPDOWN")) })
			if err := runsScripts(addr); err != nil && !strings.Contains(err.Error(), "TRYAGAIN") {
				t.Fatalf("%s: %v", addr, err)
			}
		}
	}
}

// TestKeylessScriptAfterRestart sends a script without keys to a restarted master whose shard is
// still led by another node.
func TestKeylessScriptAfterRestart(t *testing.T) {
	c := startNodesHere(t, usualFailover...)
	homes(t, c)
	must(t, c.Kill(0))
	eventually(t, "the others serve all slots", func() error {
		all, err := leaders(c.Addr(1))
		for _, addr := range all {
			if addr == c.Addr(0) {
				return fmt.Errorf("%v", all)
			}
		}
		return err
	})
	must(t, c.Restart(0))
	eventually(t, "a script without keys runs", func() error { return runsScripts(c.Addr(0)) })
}
