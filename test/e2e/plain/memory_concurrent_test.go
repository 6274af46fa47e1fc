package plain

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// These tests send commands that each fit into memory, but not all at once.

// together sends a command on each of that many connections at once, and returns how many got -OOM.
func (n limitedNode) together(clients int, command func(client int) (node int, args []string)) int {
	n.t.Helper()
	var refused atomic.Int64
	var calls sync.WaitGroup
	start := make(chan struct{})
	for i := range clients {
		node, args := command(i)
		conn := e2e.DialNode(n.t, n.Cluster, node)
		calls.Go(func() {
			<-start
			if reply, err := conn.Do(args...); strings.HasPrefix(string(reply.Str), "OOM ") {
				refused.Add(1)
			} else if err != nil || reply.IsError() {
				n.t.Errorf("%s replies %.100s, %v", args[0], oneLine(reply), err)
			}
		})
	}
	close(start)
	calls.Wait()
	n.survives("SET", "k", "v")
	return int(refused.Load())
}

func TestMemoryLimitWithSeveralPrimaries(t *testing.T) {
	c, _ := harness.NewLimited(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 3,
		Args: []string{"--quorate-initial-groups", "3"}}, 256)
	for i := range c.Len() {
		e2e.Eventually(t, "each node leads a shard", func() error {
			if info := e2e.Text(t, c.Addr(i), "INFO", "quorate"); !strings.Contains(strings.ReplaceAll(info, "control:state", ""), "state=leader") {
				return fmt.Errorf("INFO shows %s", info)
			}
			return nil
		})
	}
	n := limitedNode{Cluster: c, t: t}
	if n.together(3, func(i int) (int, []string) {
		return i, []string{"SETRANGE", "abc"[i : i+1], "94000000", "x"} // Each key is in another shard.
	}) == 0 {
		t.Error("all three values were accepted")
	}
}

func TestMemoryLimitWithManyWriters(t *testing.T) {
	n, value := startLimitedNodes(t, 3), strings.Repeat("x", 900_000)
	n.pipeline(90, fillMegabyte)
	for node := range 2 { // At least one is a follower.
		if refused := n.together(150, func(int) (int, []string) { return node, []string{"SET", "k", value} }); refused > 0 {
			t.Errorf("node %d has refused %d writes", node, refused)
		}
	}
}

func TestReadsOfManyKeysTakeTurns(t *testing.T) {
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Loopback: true,
		Args: []string{"--quorate-memory-limit", "256mb", "--quorate-initial-groups", "4"}})
	n, mget := limitedNode{Cluster: c, t: t}, []string{"MGET"}
	for i := range 10_000 {
		mget = append(mget, fmt.Sprint("key:", i))
	}
	if refused := n.together(30, func(int) (int, []string) { return 0, mget }); refused > 0 {
		t.Errorf("%d reads were refused", refused)
	}
}

// TestMemoryLimitWhileCatchingUp stops a node while one queue is drained and another is filled. It has
// the memory for only one of them.
func TestMemoryLimitWhileCatchingUp(t *testing.T) {
	c, _ := harness.NewLimited(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 3,
		Args: []string{"--quorate-initial-groups", "3", "--enable-debug-command", "yes"}}, 256)
	n, job := limitedNode{Cluster: c, t: t}, strings.Repeat("j", 10_000)
	fill := func(queue string) {
		for range 150 {
			if n.pipeline(100, "RPUSH "+queue+" "+job) > 0 {
				t.Fatalf("queue %s does not fit", queue)
			}
		}
	}
	fill("a")
	e2e.Must(t, c.Kill(2))
	n.pipeline(150, "LPOP a 100")
	fill("b") // It is in another shard.
	e2e.Must(t, c.Restart(2))
	e2e.Eventually(t, "the node has caught up", func() error {
		e2e.Must(t, c.Node(2).Crashed())
		if complete, err := e2e.InfoOf(c.Addr(0), "quorate", "cluster_complete"); complete != "yes" {
			return errors.Join(errors.New(complete), err)
		}
		return nil
	})
	e2e.AwaitDigest(t, e2e.Digest(t, c.Addr(0)), c.Addrs()...)
}

// TestMemoryLimitOfFollower fills a cluster with small writes, while open transactions take a third of
// a follower's memory.
func TestMemoryLimitOfFollower(t *testing.T) {
	n, value := startLimitedNodes(t, 3), strings.Repeat("x", 10_000)
	follower := 1
	if role, _ := e2e.InfoOf(n.Addr(follower), "replication", "role"); role == "master" {
		follower = 2
	}
	n.pipeline(10_000, "XADD jobs * f v")
	n.pipeline(100, "XGROUP CREATE jobs {i} 0")
	var clients []*wire.Conn
	for range 16 {
		conn := e2e.DialNode(t, n.Cluster, follower)
		e2e.Do(t, conn, "MULTI")
		for range 50 {
			e2e.Do(t, conn, "SET", "k", strings.Repeat(value, 10))
		}
		clients = append(clients, conn)
	}
	write := func(batch int) int { return n.pipeline(100, fmt.Sprintf("SET %d:{i} %s", batch, value)) }
	batch := 0
	for ; write(batch) == 0; batch++ {
	}
	refused := 0 // Pending entries take memory too, although maxmemory never refuses them.
	for group := 1; group <= 100 && refused == 0; group++ {
		refused = n.pipeline(10, fmt.Sprintf("XREADGROUP GROUP %d c COUNT 1000 STREAMS jobs >", group))
	}
	if e2e.Must(t, n.Node(follower).Crashed()); batch < 60 || refused == 0 {
		t.Fatalf("%d MB were accepted, and %d reads of jobs were refused", batch, refused)
	}
	for _, conn := range clients {
		e2e.Do(t, conn, "DISCARD")
	}
	e2e.Eventually(t, "the follower's memory is free again", func() error {
		if batch++; write(batch) > 0 {
			return errors.New("writes get -OOM")
		}
		return nil
	})
	e2e.AwaitDigest(t, e2e.Digest(t, n.Addr(0)), n.Addrs()...)
}
