package persistence

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// migrate converts a stopped node's log to another log store, and configures the node to use it.
func migrate(t *testing.T, c *harness.Cluster, node int, to string) {
	t.Helper()
	bin, err := harness.Binary()
	e2e.Must(t, err)
	out, err := e2e.RunTool("", bin, "log", "migrate", "--dir", c.Node(node).Dir(), "--to", to)
	if err != nil || !strings.Contains(out, "The log is in "+to+" now") {
		t.Fatalf("log migrate --to %s: %v\n%s", to, err, out)
	}
	c.Node(node).SetArgs("--quorate-log-store", to)
}

// TestMigrateLog converts a single node's log to the other store and back. The log is its only copy
// of the data.
func TestMigrateLog(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t)
	for i := range 500 {
		e2e.Text(t, c.Addr(0), "SET", fmt.Sprint("k", i), fmt.Sprint("v", i))
	}
	digest := e2e.Text(t, c.Addr(0), "DEBUG", "DIGEST")
	for _, to := range []string{"boltdb", "shared", "boltdb"} {
		e2e.Must(t, c.Kill(0))
		// With the wrong store, the node refuses to start and explains what to do.
		c.Node(0).SetArgs("--quorate-log-store", to)
		e2e.Must(t, c.Node(0).Start())
		waitExit(t, c, 0, "a start with "+to)
		want := fmt.Sprintf("quorate log migrate --dir %s/quorate-data --to %s", c.Node(0).Dir(), to)
		if tail := c.Node(0).LogTail(5); !strings.Contains(tail, want) {
			t.Errorf("no %q in\n%s", want, tail)
		}
		migrate(t, c, 0, to)
		e2e.Must(t, c.Restart(0))
		e2e.Must(t, c.WaitReady(context.Background()))
		if got := e2e.Text(t, c.Addr(0), "DEBUG", "DIGEST"); got != digest {
			t.Fatalf("the digest is %s with the log in %s, was %s", got, to, digest)
		}
		e2e.Text(t, c.Addr(0), "SET", to, "v")
		digest = e2e.Text(t, c.Addr(0), "DEBUG", "DIGEST")
	}
}

// TestMigrateCluster converts the logs of a cluster, one node at a time under load.
func TestMigrateCluster(t *testing.T) {
	t.Parallel()
	c := e2e.StartCluster(t, "--quorate-snapshot-log-bytes", "1mb")
	e2e.Shards(t, c)
	l := e2e.StartLoad(t, c.Addrs(), 8, "migrate", nil)
	l.Wait(200)
	for i := range c.Len() {
		e2e.Must(t, c.Terminate(i))
		migrate(t, c, i, "boltdb")
		e2e.Must(t, c.Restart(i))
		e2e.Must(t, c.WaitReady(context.Background()))
		l.Wait(50)
	}
	l.Finish()
	e2e.Shards(t, c)
	e2e.AwaitEqualReplicas(t, c)
	killAll(t, c)
	e2e.Shards(t, c)
	l.Check()
}

// TestLogIsGone checks that a node whose log files are missing does not start a new log.
func TestLogIsGone(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t)
	e2e.Text(t, c.Addr(0), "SET", "k", "v")
	e2e.Must(t, c.Kill(0))
	log := filepath.Join(c.Node(0).Dir(), "quorate-data", "log")
	away := filepath.Join(t.TempDir(), "log")
	e2e.Must(t, os.Rename(log, away))
	e2e.Must(t, os.Mkdir(log, 0o700))
	e2e.Must(t, c.Node(0).Start())
	waitExit(t, c, 0, "a start without the log")
	if tail := c.Node(0).LogTail(5); !strings.Contains(tail, "log is missing from") {
		t.Errorf("a log without segments was taken for one:\n%s", tail)
	}
	e2e.Must(t, os.Remove(log))
	e2e.Must(t, os.Rename(away, log))
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(context.Background()))
	if got := e2e.Text(t, c.Addr(0), "GET", "k"); got != "v" {
		t.Errorf("GET k is %q", got)
	}
}
