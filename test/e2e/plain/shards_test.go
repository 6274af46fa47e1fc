package plain

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/wire"
)

// counting is a client that increments counters in all slots, one after the other, until it is
// stopped.
type counting struct {
	stop chan struct{}
	done chan error
	sent int
}

// countAt starts a counting client, which stops at the first error.
func countAt(t *testing.T, addr string) *counting {
	t.Helper()
	conn, err := wire.Dial(t.Context(), addr, e2e.Timeout)
	e2e.Must(t, err)
	c := &counting{stop: make(chan struct{}), done: make(chan error, 1)}
	// Owned by the test. Stops when stop closes; end waits.
	go func() {
		defer conn.Close()
		for {
			select {
			case <-c.stop:
				c.done <- nil
				return
			default:
			}
			r, err := conn.Do("INCR", e2e.CounterKey(c.sent))
			if err == nil && r.IsError() {
				err = errors.New(string(r.Str))
			}
			if err != nil {
				c.done <- fmt.Errorf("increment %d: %w", c.sent, err)
				return
			}
			c.sent++
		}
	}()
	return c
}

// end stops the client, and returns how many increments were acknowledged.
func (c *counting) end(t *testing.T) int {
	t.Helper()
	close(c.stop)
	e2e.Must(t, <-c.done)
	return c.sent
}

// counted returns the sum of the counters, read through one node.
func counted(addr string) (sum int, err error) {
	for i := range e2e.Counters {
		r, err := e2e.AskWithRetry(addr, "GET", e2e.CounterKey(i))
		if err != nil {
			return 0, err
		}
		n, _ := strconv.Atoi(string(r.Str)) // A missing key counts as 0.
		sum += n
	}
	return sum, nil
}

// TestPlainShards grows a standalone server to several shards and three nodes, and returns to one
// shard, while a client writes without errors. It then kills all nodes.
func TestPlainShards(t *testing.T) {
	t.Parallel()
	binary, err := harness.Binary()
	e2e.Must(t, err)
	first, one := e2e.StartNode(t, "--save", "")
	second, two := e2e.StartNode(t, "--save", "")
	third, three := e2e.StartNode(t, "--save", "")
	for _, addr := range []string{first, second, third} {
		e2e.AwaitConn(t, addr, nil, "PING").Close()
	}
	operate := func(args ...string) string {
		t.Helper()
		out, err := e2e.RunTool("", binary, append([]string{"cluster", args[0], "--server", first}, args[1:]...)...)
		if err != nil {
			t.Fatalf("quorate cluster %s: %v\n%s", strings.Join(args, " "), err, out)
		}
		return out
	}
	shards := func(addr string, want int) {
		t.Helper()
		e2e.Eventually(t, fmt.Sprintf("%s says that there are %d shards", addr, want), func() error {
			r, err := e2e.Ask(addr, "INFO", "quorate")
			if err == nil && !strings.Contains(string(r.Str), fmt.Sprintf("\r\nshards:%d\r\n", want)) {
				err = errors.New("there are others")
			}
			return err
		})
	}
	complete := func() {
		t.Helper()
		e2e.Eventually(t, "the server can do without a node", func() error {
			r, err := e2e.Ask(first, "INFO", "quorate")
			if err == nil && !strings.Contains(string(r.Str), "\r\ncluster_complete:yes\r\n") {
				err = errors.New(string(r.Str))
			}
			return err
		})
	}

	client := countAt(t, first)
	operate("shards", "4")
	shards(first, 4)
	operate("add", second)
	if out, err := e2e.RunTool("", binary, "cluster", "shards", "--server", first, "8"); err == nil || !strings.Contains(out+err.Error(), "two nodes can have only one shard") {
		t.Errorf("two nodes get more shards: %v %s", err, out)
	}
	operate("add", third)
	complete()
	e2e.Must(t, three.Stop(e2e.Timeout)) // Killing a leader would leave an increment uncertain.
	e2e.Must(t, three.Start())
	e2e.AwaitConn(t, third, nil, "PING").Close() // cluster_complete may predate the restart.
	complete()

	// The RDB file of any node contains all keys.
	e2e.Save(t, second)
	path := filepath.Join(text2(t, second, "CONFIG", "GET", "dir"), "dump.rdb")
	if out, err := e2e.RunTool("", binary, "verify", "--from", path); err != nil || !strings.Contains(out, strconv.Itoa(e2e.Counters)) {
		t.Errorf("the file has other keys: %v\n%s", err, out)
	}
	sent := client.end(t)
	for _, addr := range []string{first, second, third} {
		if sum, err := counted(addr); err != nil || sum != sent {
			t.Errorf("%s: %d increments of %d, %v", addr, sum, sent, err)
		}
	}

	for _, p := range []*harness.Process{one, two, three} {
		e2e.Must(t, p.Kill())
	}
	for _, p := range []*harness.Process{one, two, three} {
		e2e.Must(t, p.Start())
	}
	complete()
	client = countAt(t, first)
	operate("shards", "1")
	shards(third, 1)
	sent += client.end(t)
	if sum, err := counted(third); err != nil || sum != sent {
		t.Errorf("after all were killed: %d increments of %d, %v", sum, sent, err)
	}
}

// text2 returns the second string of a reply.
func text2(t *testing.T, addr string, args ...string) string {
	t.Helper()
	r := e2e.Reply(t, addr, args...)
	if len(r.Elems) != 2 {
		t.Fatalf("%s: %q", strings.Join(args, " "), r.Raw)
	}
	return string(r.Elems[1].Str)
}
