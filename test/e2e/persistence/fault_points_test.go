package persistence

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/store/fault"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
)

var faultRounds = flag.Int("e2e.faultrounds", 0, "how often the tests of faults go through all points; 0: once, but only through a sample of the points of a first start")

// startFaulty starts a cluster with fault points, which frequently starts log segments and takes
// snapshots.
func startFaulty(t *testing.T) *harness.Cluster {
	t.Helper()
	return harness.New(t, harness.Options{Binary: e2e.FaultBinary(t), Env: []string{"QUORATE_FAULT_SEGMENT=262144"},
		Args: append([]string{"--enable-debug-command", "yes", "--quorate-snapshot-log-bytes", "1mb"}, harness.Prompt...)})
}

// plan restarts a node with the given fault armed, or with none.
func plan(t *testing.T, c *harness.Cluster, node int, what string) {
	t.Helper()
	e2e.Must(t, c.Kill(node))
	c.Node(node).SetEnv("QUORATE_FAULT=" + what)
	e2e.Must(t, c.Restart(node))
}

// strikes writes until the fault has terminated the node.
func strikes(t *testing.T, c *harness.Cluster, node int, what string) {
	t.Helper()
	exited := c.Node(node).Exited()
	value := strings.Repeat("0123456789abcdef", 4<<10)
	client := e2e.NewClient(c.Addrs(), time.Second, rand.New(rand.NewPCG(1, 1)))
	defer client.Close()
	// A segment is released only after 16 MiB have been written to each shard.
	const limit = 4 * e2e.Timeout
	deadline := time.Now().Add(limit)
	for i := 0; ; i++ {
		select {
		case <-exited:
			return
		default:
		}
		if time.Now().After(deadline) {
			if strings.HasPrefix(what, "error:") { // The node may have ignored the error.
				t.Fatalf("%s has not stopped the node within %v", what, limit)
			}
			flaky.Fatalf(t, "%s has not struck within %v", what, limit)
		}
		// Only the writes of the main load are verified.
		_, _, _ = client.Try("SET", fmt.Sprint("filler:", i%64), value)
	}
}

// TestKillAtPoints kills a different node at each fault point under load, and restarts it without
// any repair. The last point is reached while opening a log left by an earlier kill.
func TestKillAtPoints(t *testing.T) {
	t.Parallel()
	c := startFaulty(t)
	e2e.Must(t, c.WaitReady(context.Background()))
	e2e.Shards(t, c)
	l := e2e.StartLoad(t, c.Addrs(), 8, "points", nil)
	l.Wait(50)
	r := e2e.NewRand(t)
	points, hit, first := fault.Points, 0, r.IntN(3)
	for round := range max(*faultRounds, 1) {
		for i, point := range points {
			node := (i + round) % c.Len()
			// The writes of a killed process survive even if they were not synced.
			policy := []string{"always", "everysec", "no"}[(first+round)%3]
			c.Node(node).SetArgs("--appendfsync", policy)
			start := time.Now()
			// Each round triggers on a later hit, to vary the state.
			what := fmt.Sprintf("kill:%s:%d", point, 1+round*3)
			switch {
			case strings.HasPrefix(point, "vote:"):
				what = fmt.Sprintf("kill:%s:1", point)
				votes(t, c, node, what)
			case point == "log: before a torn end is wiped":
				what = fmt.Sprintf("kill:%s:1", point)
				plan(t, c, node, "kill:log: after a batch is written:7")
				strikes(t, c, node, what)
				plan(t, c, node, what)
				waitExit(t, c, node, what)
			default:
				plan(t, c, node, what)
				strikes(t, c, node, what)
			}
			tail := c.Node(node).LogTail(200) // Other goroutines can log until the process ends.
			if tail = tail[max(strings.LastIndex(tail, ": starting: "), 0):]; !strings.Contains(tail, "fault: killed at "+point) {
				t.Fatalf("%s: the node has ended otherwise:\n%s", what, c.Node(node).LogTail(10))
			}
			hit++
			plan(t, c, node, "")
			e2e.Must(t, c.WaitReady(context.Background()))
			l.Wait(20)
			t.Logf("%s, appendfsync %s: node %d, %v", what, policy, node+1, time.Since(start).Round(time.Millisecond))
		}
	}
	l.Finish()
	e2e.Shards(t, c)
	e2e.AwaitEqualReplicas(t, c)
	killAll(t, c)
	e2e.Shards(t, c)
	e2e.AwaitEqualReplicas(t, c)
	l.Check()
	if want := max(*faultRounds, 1) * len(points); hit != want {
		t.Errorf("%d faults have struck, want %d", hit, want)
	}
}

// votes restarts another node to cause elections, until the node is killed at its vote.
func votes(t *testing.T, c *harness.Cluster, node int, what string) {
	t.Helper()
	plan(t, c, node, what)
	exited := c.Node(node).Exited()
	other := (node + 1) % c.Len()
	deadline := time.Now().Add(e2e.Timeout)
	for {
		select {
		case <-exited:
			return
		default:
		}
		if time.Now().After(deadline) {
			flaky.Fatalf(t, "%s has not struck within %v", what, e2e.Timeout)
		}
		plan(t, c, other, "")
		select {
		case <-exited:
			return
		case <-time.After(3 * time.Second):
		}
	}
}

func waitExit(t *testing.T, c *harness.Cluster, node int, what string) {
	t.Helper()
	select {
	case <-c.Node(node).Exited():
	case <-time.After(e2e.Timeout):
		t.Fatalf("%s has not struck within %v", what, e2e.Timeout)
	}
}

// TestBrokenDisk makes log writes and syncs fail on one node. It must exit with a message that
// names the failure, while the others continue. Without the fault, it rejoins.
func TestBrokenDisk(t *testing.T) {
	t.Parallel()
	c := startFaulty(t)
	e2e.Must(t, c.WaitReady(context.Background()))
	e2e.Shards(t, c)
	l := e2e.StartLoad(t, c.Addrs(), 4, "broken", nil)
	for i, point := range fault.Errors {
		node := i % c.Len()
		what := fmt.Sprintf("error:%s:1", point)
		if point == "log: sync" { // With "always", direct writes need no separate sync.
			c.Node(node).SetArgs("--appendfsync", "everysec")
		}
		plan(t, c, node, what)
		strikes(t, c, node, what)
		if code := c.Node(node).ExitCode(); code <= 0 {
			t.Errorf("%s: exit status %d", point, code)
		}
		text, err := os.ReadFile(c.Node(node).LogPath())
		e2e.Must(t, err)
		if !strings.Contains(string(text), strings.TrimPrefix(point, "log: ")+" the log: input/output error") {
			t.Errorf("%s: the log doesn't say what failed:\n%s", point, c.Node(node).LogTail(10))
		}
		t.Logf("%s: %s", point, c.Node(node).LogTail(1))
		l.Wait(20) // The other nodes acknowledge these.
		plan(t, c, node, "")
		e2e.Must(t, c.WaitReady(context.Background()))
	}
	l.Finish()
	e2e.Shards(t, c)
	e2e.AwaitEqualReplicas(t, c)
}
