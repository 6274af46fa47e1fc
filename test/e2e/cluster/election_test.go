package cluster

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// usualFailover are the default settings for failover, which the harness otherwise shortens.
var usualFailover = []string{"--cluster-node-timeout", "15000", "--quorate-spread-leaders-after", "300", "--enable-debug-command", "yes"}

// startPatientCluster starts a cluster in which a stalled node causes no election. It is for tests
// that accept no uncertain write.
func startPatientCluster(t *testing.T, args ...string) *harness.Cluster {
	t.Helper()
	return e2e.StartCluster(t, append(args, harness.Patient...)...)
}

// startWithReplicas starts three masters with one replica each, and waits until all can lead.
func startWithReplicas(t *testing.T) *harness.Cluster {
	t.Helper()
	c := harness.New(t, harness.Options{Kind: harness.Created{Replicas: 1}, Nodes: 6, Loopback: true, Args: usualFailover})
	e2e.Must(t, c.WaitLeaders(t.Context(), c.Addrs()[:3]...))
	e2e.Eventually(t, "the cluster is complete", func() error {
		if r, err := e2e.Ask(c.Addr(0), "CLUSTER", "INFO"); err != nil || !strings.Contains(string(r.Str), "quorate_complete:yes") {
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
	cli := e2e.Tool(t, "redis-cli")
	c := startWithReplicas(t)
	source, target := e2e.Text(t, c.Addr(0), "CLUSTER", "MYID"), e2e.Text(t, c.Addr(1), "CLUSTER", "MYID")
	first := e2e.Shard{First: 0, Last: 999}
	for i := range 100 {
		e2e.Text(t, c.Addr(0), "SET", first.Key("k", i), "v")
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
			if r, _ := e2e.Ask(c.Addr(2), "CLUSTER", "NODES"); strings.Contains(string(r.Str), " 0-") && lowestSlot(string(r.Str), source) >= moved {
				_, _ = e2e.Ask(c.Addr(node%3), "DEBUG", "STEPDOWN") // fails during another election
				node, moved = node+1, moved+100
			}
		}
	})
	out, err := e2e.RunTool("", cli, "--cluster", "reshard", c.Addr(0), "--cluster-from", source, "--cluster-to", target, "--cluster-slots", "1000", "--cluster-yes")
	close(done)
	elections.Wait()
	if err != nil {
		t.Fatalf("reshard: %v\n%s", err, out[max(0, len(out)-400):])
	}
	e2e.Must(t, c.WaitLeaders(t.Context(), c.Addrs()[:3]...))
	for i := range 100 {
		e2e.Text(t, c.Addr(1), "GET", first.Key("k", i))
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
	master, owner := c.Addr(2), e2e.Text(t, c.Addr(0), "CLUSTER", "MYID")
	replica, _, _ := strings.Cut(strings.Fields(e2e.Reply(t, master, "CLUSTER", "REPLICAS", e2e.Text(t, master, "CLUSTER", "MYID")).Strings()[0])[1], "@")
	if r, _ := e2e.Ask(replica, "CLUSTER", "SETSLOT", "0", "IMPORTING", owner); !strings.Contains(string(r.Str), "only with masters") {
		t.Errorf("SETSLOT at a replica: %q", r.Raw)
	}
	e2e.Text(t, replica, "CLUSTER", "FAILOVER")
	e2e.Eventually(t, "the master is a replica", func() error {
		if role, err := flags(master, master); role != "slave" {
			return fmt.Errorf("%q, %v", role, err)
		}
		return nil
	})
	e2e.Text(t, master, "CLUSTER", "SETSLOT", "0", "NODE", owner)
}

// TestKeylessScriptDuringElection sends a script without keys to a master right after it has lost
// its leadership, both with and without slots.
func TestKeylessScriptDuringElection(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartLoopbackCluster(t, append([]string{"--quorate-initial-groups", "1"}, usualFailover...)...)
		e2e.Must(t, c.Divide(t.Context(), 1))
		for _, addr := range c.Addrs() {
			e2e.Eventually(t, "scripts without keys run", func() error { return runsScripts(addr) })
		}
		for range 3 {
			for _, addr := range c.Addrs() {
				e2e.Eventually(t, "the node steps down", func() error { return e2e.ErrorOf(e2e.Ask(addr, "DEBUG", "STEPDOWN")) })
				if err := runsScripts(addr); err != nil && !strings.Contains(err.Error(), "TRYAGAIN") {
					t.Fatalf("%s: %v", addr, err)
				}
			}
		}
	})
}

// TestKeylessScriptAfterRestart sends a script without keys to a restarted master whose shard is
// still led by another node.
func TestKeylessScriptAfterRestart(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartLoopbackCluster(t, usualFailover...)
		e2e.Shards(t, c)
		e2e.Must(t, c.Kill(0))
		e2e.Eventually(t, "the others serve all slots", func() error {
			all, err := e2e.Leaders(c.Addr(1))
			for _, addr := range all {
				if addr == c.Addr(0) {
					return fmt.Errorf("%v", all)
				}
			}
			return err
		})
		e2e.Must(t, c.Restart(0))
		e2e.Eventually(t, "a script without keys runs", func() error { return runsScripts(c.Addr(0)) })
	})
}
