package cluster

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// ledIn returns a node's role and term in each Raft group.
func ledIn(t *testing.T, addr string) string {
	t.Helper()
	return strings.Join(regexp.MustCompile(`(?m)^group\d+:state=\w+,serving=\w+,term=\d+`).FindAllString(e2e.Text(t, addr, "INFO", "quorate"), -1), " ")
}

// TestBusyMachine checks that leaders do not change when nodes are starved of CPU, whether all at
// once, in turn or most of the time. After a node has exited, its shard stays with the successor
// for a while before it moves back.
func TestBusyMachine(t *testing.T) {
	t.Parallel()
	const back = 4 * time.Second
	c := e2e.StartCluster(t, "--cluster-node-timeout", "15000", "--quorate-spread-leaders-after", fmt.Sprint(int(back.Seconds())))
	own := e2e.Shards(t, c)
	before := make([]string, c.Len())
	for i := range before {
		before[i] = ledIn(t, c.Addr(i))
	}
	const stopped = 1200 * time.Millisecond // four times an election timeout
	for _, nodes := range [][]int{{0, 1, 2}, {0}, {1}, {2}} {
		e2e.Pause(t, c, nodes...)
		time.Sleep(stopped)
		e2e.Resume(t, c, nodes...)
	}
	for range 20 {
		for _, s := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGCONT} {
			for i := range c.Len() {
				e2e.SendSignal(t, c, i, s)
			}
			time.Sleep(map[syscall.Signal]time.Duration{syscall.SIGSTOP: 90, syscall.SIGCONT: 10}[s] * time.Millisecond)
		}
	}
	for i, was := range before {
		if now := ledIn(t, c.Addr(i)); now != was {
			t.Errorf("leaders have changed at node %d: %s, and were %s", i, now, was)
		}
		if got := e2e.Text(t, c.Addr(i), "SET", own[i].Key("busy", i), "x"); got != "OK" {
			t.Errorf("a write: %s", got)
		}
	}

	key := own[0].Key("busy", 0)
	servedBy := func(node int) error {
		m, err := e2e.Leaders(c.Addr(1))
		if err != nil {
			return err
		}
		if at := c.Index(m[[2]int{own[0].First, own[0].Last}]); at != node && (node >= 0 || at == 0) {
			return fmt.Errorf("%s is served by node %d", key, at)
		}
		return nil
	}
	e2e.Must(t, c.Kill(0))
	e2e.Eventually(t, "another node leads the group", func() error { return servedBy(-1) })
	restarted := time.Now()
	e2e.Must(t, errors.Join(c.Restart(0), c.WaitReady(t.Context())))
	e2e.Eventually(t, "the node leads its group again", func() error { return servedBy(0) })
	if took := time.Since(restarted); took < back {
		t.Errorf("the group went back to its former leader after %v", took)
	}
}

// TestReplicaKeepsPlace checks that a replica that took over from a failed primary remains the
// primary, as in Redis.
func TestReplicaKeepsPlace(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Created{Replicas: 1}, Nodes: 6, Args: []string{"--cluster-node-timeout", "15000", "--quorate-spread-leaders-after", "300"}})
	e2e.Must(t, c.WaitLeaders(t.Context(), c.Addrs()[:3]...))
	master, other := c.Addr(0), c.Addr(1)
	replica, _, _ := strings.Cut(strings.Fields(e2e.Reply(t, master, "CLUSTER", "REPLICAS", e2e.Text(t, master, "CLUSTER", "MYID")).Strings()[0])[1], "@")
	roles := func(when, ofMaster, ofReplica string) {
		t.Helper()
		e2e.Eventually(t, when, func() error {
			m, err := flags(other, master)
			if err != nil {
				return err
			}
			if r, err := flags(other, replica); err != nil || m != ofMaster || r != ofReplica {
				return fmt.Errorf("the first master is %q and its replica %q (%v)", m, r, err)
			}
			return nil
		})
	}
	for i := range c.Len() {
		e2e.Eventually(t, "the cluster can do without any node", func() error {
			if r, err := e2e.Ask(c.Addr(i), "CLUSTER", "INFO"); err != nil || !strings.Contains(string(r.Str), "quorate_complete:yes") {
				return fmt.Errorf("%q, %v", r.Str, err)
			}
			return nil
		})
	}
	e2e.Must(t, c.Kill(0))
	roles("its replica leads in its place", "master,fail", "master with slots")
	e2e.Must(t, c.Restart(0))
	roles("it keeps the place", "slave", "master with slots")
}
