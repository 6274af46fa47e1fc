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

// TestClientPanic checks that a panic in a command closes only the client's connection.
func TestClientPanic(t *testing.T) {
	c, primary, follower := startPanicking(t, fault.ClientCommand)
	conns := e2e.DialAll(t, c)
	if r, err := e2e.Ask(c.Addr(follower), "ECHO", fault.PanicMarker); err == nil || len(r.Raw) > 0 {
		t.Errorf("got %q, %v; want a closed connection", r.Raw, err)
	}
	e2e.Do(t, conns[follower], "SET", "k", "v")
	wantPanics(t, c, follower, 1)
	wantPanics(t, c, primary, 0)
}

// TestForwardedWritePanics checks that a write whose handler panics at the primary is reported as
// uncertain and runs only once.
func TestForwardedWritePanics(t *testing.T) {
	c, primary, follower := startPanicking(t, fault.PeerRequest)
	if r, err := e2e.Ask(c.Addr(follower), "APPEND", "k", fault.PanicMarker); !e2e.Uncertain(r) {
		t.Errorf("got %q, %v; want UNCERTAIN", r.Raw, err)
	}
	if got := e2e.Text(t, c.Addr(follower), "GET", "k"); got != fault.PanicMarker {
		t.Errorf("the value is %q, want it appended once", got)
	}
	wantPanics(t, c, primary, 1)
	wantPanics(t, c, follower, 0)
}
