package operations

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/panics"
	"github.com/quorate/quorate/store/fault"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// startPanicking starts three plain nodes on which marked requests panic at a point. It returns
// the indexes of the primary and of a follower.
func startPanicking(t *testing.T, point string) (c *harness.Cluster, primary, follower int) {
	binary, err := harness.Hooked()
	e2e.Must(t, err)
	base, err := harness.PagesBase(3)
	e2e.Must(t, err)
	c = harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Binary: binary, PortBase: base,
		Args: harness.PagesArg, Env: []string{"QUORATE_FAULT=panic:" + point + ":1"}})
	e2e.Eventually(t, "a primary", func() error {
		for primary = range c.Len() {
			if strings.Contains(e2e.Text(t, c.Addr(primary), "INFO", "replication"), "quorate_role:leader") {
				return nil
			}
		}
		return fmt.Errorf("none yet")
	})
	return c, primary, (primary + 1) % c.Len()
}

// wantPanics checks a node's INFO field, metric and log.
func wantPanics(t *testing.T, c *harness.Cluster, node, n int) {
	t.Helper()
	if info := e2e.Text(t, c.Addr(node), "INFO", "stats"); !strings.Contains(info, fmt.Sprintf("quorate_panics:%d\r\n", n)) {
		t.Errorf("node %d: want quorate_panics:%d in\n%s", node, n, info)
	}
	const metric = "quorate_panics_total"
	page, err := e2e.RunTool("", e2e.Tool(t, "curl"), "-s", "--noproxy", "*", "http://"+c.PagesAddr(node)+"/metrics")
	if err != nil || !strings.Contains(page, fmt.Sprintf("\n%s %d\n", metric, n)) {
		t.Errorf("node %d: the metric is not %d: %v", node, n, err)
	}
	log := c.Node(node).LogTail(1000)
	if strings.Count(log, panics.Message) != n || strings.Count(log, "fault.Panic(") != n {
		t.Errorf("node %d: want %d panics with their stacks in the log:\n%s", node, n, log)
	}
}

// wantExit checks that a provoked panic has ended a node.
func wantExit(t *testing.T, c *harness.Cluster, node int, point string) {
	t.Helper()
	p := c.Node(node)
	e2e.Eventually(t, "the node has exited", func() error {
		if p.Running() {
			return fmt.Errorf("node %d is running", node)
		}
		return nil
	})
	if log := p.LogTail(1000); p.ExitCode() != 2 || !strings.Contains(log, "panic: "+panics.Provoked(point).Error()) {
		t.Errorf("node %d: exit status %d, want 2 and the panic in the log:\n%s", node, p.ExitCode(), log)
	}
}

// TestParserPanic checks that a panic in the parser closes only the client's connection.
func TestParserPanic(t *testing.T) {
	c, primary, follower := startPanicking(t, "client: in the parser")
	conns := e2e.DialAll(t, c)
	if r, err := e2e.Ask(c.Addr(follower), "ECHO", fault.PanicMarker); err == nil || len(r.Raw) > 0 {
		t.Errorf("got %q, %v; want a closed connection", r.Raw, err)
	}
	e2e.Do(t, conns[follower], "SET", "k", "v")
	wantPanics(t, c, follower, 1)
	wantPanics(t, c, primary, 0)
}

// TestClientPanic checks that any other panic in a session ends the node, and that it can rejoin.
func TestClientPanic(t *testing.T) {
	c, primary, follower := startPanicking(t, fault.ClientCommand)
	if r, err := e2e.Ask(c.Addr(follower), "ECHO", fault.PanicMarker); err == nil || len(r.Raw) > 0 {
		t.Errorf("got %q, %v; want a closed connection", r.Raw, err)
	}
	wantExit(t, c, follower, fault.ClientCommand)
	e2e.Reply(t, c.Addr(primary), "SET", "k", "v")
	e2e.Must(t, c.Node(follower).Start())
	wantValue(t, c.Addr(follower), "v")
}

// TestForwardedWritePanics checks that a panic in the handler of a forwarded write ends the
// primary, and that the write gets its reply from the log and runs only once.
func TestForwardedWritePanics(t *testing.T) {
	c, primary, follower := startPanicking(t, fault.PeerRequest)
	if r, err := e2e.Ask(c.Addr(follower), "APPEND", "k", fault.PanicMarker); string(r.Raw) != fmt.Sprintf(":%d\r\n", len(fault.PanicMarker)) {
		t.Errorf("got %q, %v; want the length of the value", r.Raw, err)
	}
	wantExit(t, c, primary, fault.PeerRequest)
	wantValue(t, c.Addr(follower), fault.PanicMarker)
	wantPanics(t, c, follower, 0)
	e2e.Must(t, c.Node(primary).Start())
}

// wantValue waits until a node answers, and checks the value of the key k.
func wantValue(t *testing.T, addr, want string) {
	t.Helper()
	e2e.Eventually(t, "the node has the value", func() error {
		if r, err := e2e.Ask(addr, "GET", "k"); err != nil || string(r.Str) != want {
			return fmt.Errorf("got %q, %v; want %q", r.Raw, err, want)
		}
		return nil
	})
}
