package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestTour follows a new user's first experiments: write keys, kill a leader, restart it, and lose
// a disk.
func TestTour(t *testing.T) {
	cli := e2e.Tool(t, "redis-cli")
	t.Parallel()
	c := e2e.StartCluster(t)
	own := e2e.Shards(t, c)

	// Write some keys with redis-cli through one node, and the rest through another.
	byCLI, byWire := e2e.Scaled(1000, 200), e2e.Scaled(9000, 800)
	var script strings.Builder
	for i := range byCLI {
		fmt.Fprintf(&script, "SET cli:%d value-%d\n", i, i)
	}
	began := time.Now()
	out, err := e2e.RunTool(script.String(), cli, "-c", "-u", "redis://"+c.Addr(0))
	if err != nil || strings.Count(out, "OK\n") != byCLI {
		t.Fatalf("redis-cli -c: %v, %d of %d OK:\n%.2000s", err, strings.Count(out, "OK\n"), byCLI, out)
	}
	t.Logf("%d keys by redis-cli -c in %v", byCLI, time.Since(began).Round(time.Millisecond))
	began = time.Now()
	bulk := e2e.StartLoad(t, c.Addrs()[1:2], 32, "bulk", nil)
	bulk.Wait(int64(byWire))
	bulk.Finish()
	bulk.Addrs = c.Addrs() // later checks must not depend on that one node
	t.Logf("%d keys by 32 clients in %v", bulk.Total.Load(), time.Since(began).Round(time.Millisecond))
	if got := e2e.Text(t, c.Addr(own[0].Node), "DBSIZE"); got == "0" {
		t.Error("DBSIZE is 0 on a node that leads a group")
	}

	// The leader of a group dies while clients write to all groups.
	l := e2e.StartLoad(t, c.Addrs(), 16, "kill", nil)
	l.Wait(200)
	e2e.Must(t, c.Kill(1))
	t.Logf("first write acknowledged %v after the death of a node (any slot)", l.FirstAfter(time.Now()))
	l.Wait(200)
	l.Finish()
	bulk.Check()
	readBack(t, cli, c, byCLI)

	// It comes back and leads its group again.
	e2e.Must(t, c.Restart(1))
	e2e.Must(t, c.WaitReady(context.Background()))
	if again := e2e.Shards(t, c); again[1] != own[1] {
		t.Errorf("node 2 led %v, now leads %v", own[1], again[1])
	}
	e2e.AwaitEqualReplicas(t, c)
	clusterIsClean(t, cli, c)

	// After losing its disk, the node returns with a new ID and replaces its former self.
	was := e2e.Text(t, c.Addr(2), "CLUSTER", "MYID")
	l = e2e.StartLoad(t, c.Addrs(), 4, "wipe", nil)
	e2e.Must(t, c.Kill(2))
	e2e.Must(t, c.Wipe(2))
	e2e.Must(t, c.Restart(2))
	e2e.Must(t, c.WaitReady(context.Background()))
	again := e2e.Shards(t, c)
	l.Wait(20)
	l.Finish()
	is := e2e.Text(t, c.Addr(2), "CLUSTER", "MYID")
	if is == was || len(is) != 40 {
		t.Errorf("a wiped node has ID %s, before %s", is, was)
	}
	if again[2] != own[2] {
		t.Errorf("the node in its place leads %v, the old one led %v", again[2], own[2])
	}
	for i := range c.Len() {
		nodes := e2e.Text(t, c.Addr(i), "CLUSTER", "NODES")
		if strings.Contains(nodes, was) || !strings.Contains(nodes, is) || strings.Count(nodes, "\n") != 3 || strings.Contains(nodes, "fail") {
			t.Errorf("CLUSTER NODES of %s:\n%s", c.Addr(i), nodes)
		}
	}
	e2e.AwaitEqualReplicas(t, c)
	clusterIsClean(t, cli, c)
	bulk.Check()
	l.Check()
	readBack(t, cli, c, byCLI)

	// The new node has all data, so another node can fail.
	e2e.Must(t, c.Kill(0))
	bulk.Check()
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(context.Background()))
}

// clusterIsClean checks that redis-cli finds no problem in the cluster.
func clusterIsClean(t *testing.T, cli string, c *harness.Cluster) {
	t.Helper()
	for i := range c.Len() {
		out, err := e2e.RunTool("", cli, "--cluster", "check", c.Addr(i))
		for _, part := range []string{"[OK] All nodes agree about slots configuration.", "[OK] All 16384 slots covered."} {
			if err != nil || !strings.Contains(out, part) || strings.Contains(out, "[ERR]") || strings.Contains(out, "[WARNING]") {
				t.Errorf("redis-cli --cluster check %s: %v\n%s", c.Addr(i), err, out)
				break
			}
		}
	}
}

// readBack reads the keys that redis-cli wrote.
func readBack(t *testing.T, cli string, c *harness.Cluster, n int) {
	t.Helper()
	cl := e2e.NewClient(c.Addrs(), e2e.ReplyTimeout, rand.New(rand.NewPCG(1, 1)))
	defer cl.Close()
	for i := range n {
		r, err := cl.Read("GET", fmt.Sprint("cli:", i))
		if want := fmt.Sprint("value-", i); err != nil || string(r.Str) != want {
			t.Fatalf("GET cli:%d: %q %v", i, r.Raw, err)
		}
	}
	for i := range c.Len() { // Also read one key with redis-cli through every running node.
		if !c.Node(i).Running() {
			continue
		}
		if out, err := e2e.RunTool("", cli, "-c", "-u", "redis://"+c.Addr(i), "GET", "cli:7"); err != nil || out != "value-7\n" {
			t.Errorf("redis-cli -c at %s, GET cli:7: %q %v", c.Addr(i), out, err)
		}
	}
}
