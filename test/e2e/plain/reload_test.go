package plain

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// TestPlainNodesReload checks that reloading the RDB file of a follower replaces the data on all
// nodes, and that a damaged file changes nothing.
func TestPlainNodesReload(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartPlainNodes(t)
		follower := (e2e.LeaderOf(t, c) + 1) % c.Len()
		here, there := c.Addr(follower), c.Addr((follower+1)%c.Len())
		e2e.Text(t, here, "SET", "a", "of the file", "PX", "100000000")
		e2e.Text(t, here, "SET", "large", strings.Repeat("x", 2<<20))
		e2e.Text(t, here, "RPUSH", "list", "1", "2", "3")
		e2e.Text(t, here, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function{function_name='f', callback=function() return 7 end, flags={'no-writes'}}")
		e2e.Text(t, here, "SAVE")
		digest := e2e.Digest(t, c.Addr(e2e.LeaderOf(t, c)))

		path := filepath.Join(c.Node(follower).Dir(), "dump.rdb")
		whole, err := os.ReadFile(path)
		e2e.Must(t, err)
		e2e.Text(t, there, "SET", "later", "x")
		e2e.Text(t, there, "SET", "a", "changed")
		e2e.Must(t, os.WriteFile(path, whole[:len(whole)-20], 0o600))
		if _, err := e2e.Ask(here, "DEBUG", "RELOAD", "NOSAVE"); err == nil || !strings.Contains(err.Error(), "Error trying to load the RDB dump") {
			t.Errorf("a damaged file: %v", err)
		}
		if v := e2e.Text(t, there, "GET", "a"); v != "changed" {
			t.Errorf("behind a damaged file: %q", v)
		}
		e2e.Must(t, os.WriteFile(path, whole, 0o600))
		e2e.Text(t, here, "DEBUG", "RELOAD", "NOSAVE", "NOFLUSH", "MERGE")
		if a, later := e2e.Text(t, there, "GET", "a"), e2e.Text(t, there, "GET", "later"); a != "of the file" || later != "x" {
			t.Errorf("merged: %q, %q", a, later)
		}
		e2e.Text(t, there, "FUNCTION", "FLUSH")
		e2e.Text(t, here, "DEBUG", "RELOAD", "NOSAVE")
		e2e.AwaitDigest(t, digest, there)
		if r := e2e.Reply(t, there, "FCALL", "f", "0"); string(r.Raw) != ":7\r\n" {
			t.Errorf("the function returns %q", r.Raw)
		}
	})
}

func TestReloadThatDoesNotFitChangesNothing(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartStandalone(t, "--enable-debug-command", "yes", "--save", "")
		e2e.Must(t, c.Divide(t.Context(), 4))
		e2e.Pipelined(t, c.Addr(0), 1000, func(i int) []string {
			return []string{"SET", strconv.Itoa(i), strings.Repeat("x", 10_000)}
		})
		expectSteps(t, e2e.DialNode(t, c, 0), [][2]string{
			{"SAVE", "OK"}, {"FLUSHDB", "OK"}, {"SET old 1", "OK"}, {"CONFIG SET maxmemory 5mb", "OK"},
			{"DEBUG RELOAD NOSAVE", "ERR Error trying to load the RDB dump: OOM"}, {"KEYS *", "[old]"},
			{"CONFIG SET maxmemory 0", "OK"}, {"DEBUG RELOAD NOSAVE", "OK"}, {"DBSIZE", "1000"},
		})
	})
}

// TestRestoreFindsPrimary names a node that has joined with REPLICAOF, and so refuses writes.
func TestRestoreFindsPrimary(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		primary, _ := e2e.StartNode(t)
		replica, _ := e2e.StartNode(t)
		e2e.AwaitText(t, primary, "SET", "k", "saved")
		e2e.AwaitText(t, replica, "PING")
		idle := e2e.Dial(t, replica, e2e.Timeout)
		e2e.Do(t, idle, "PING")
		e2e.ReplicaOf(t, replica, primary)
		if _, err := idle.Receive(); !errors.Is(err, io.EOF) {
			t.Fatalf("got %v, want the demoted node to close its connections", err)
		}
		e2e.Eventually(t, "the replica joins", e2e.ReplicationFieldIs(replica, "master_link_status", e2e.Contains("up")))
		backup := filepath.Join(t.TempDir(), "backup")
		e2e.MustRun(t, []string{"backup", "--from", primary, "--to", backup})
		for _, mode := range []string{"--flush", "--replace"} {
			e2e.Text(t, primary, "SET", "k", "changed")
			e2e.MustRun(t, []string{"restore", "--from", backup, "--to", replica, mode})
			if got := e2e.Text(t, primary, "GET", "k"); got != "saved" {
				t.Errorf("after %s, the value is %q", mode, got)
			}
		}
	})
}

func TestReloadWhileSlotsMigrate(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartStandalone(t, "--enable-debug-command", "yes", "--save", "")
		e2e.Pipelined(t, c.Addr(0), 1000, func(i int) []string { return []string{"SET", strconv.Itoa(i), "v"} })
		conn := e2e.DialNode(t, c, 0)
		expectSteps(t, conn, [][2]string{{"SAVE", "OK"}})
		for _, shards := range []int{3, 1} {
			divided := make(chan error, 1)
			go func() { divided <- c.Divide(t.Context(), shards) }()
			for reloads := 0; reloads < 15 && len(divided) == 0 && !t.Failed(); reloads++ {
				expectSteps(t, conn, [][2]string{{"SET later v", "OK"}, {"DEBUG RELOAD NOSAVE", "OK"}, {"DBSIZE", "1000"}})
			}
			e2e.Must(t, <-divided)
		}
	})
}

// reloadSlowly starts a node with a file that takes a while to load, and sends it DEBUG RELOAD NOSAVE
// with the given options. The channel receives the reply.
func reloadSlowly(t *testing.T, options ...string) (*harness.Cluster, <-chan string) {
	t.Helper()
	c := e2e.StartStandalone(t, "--enable-debug-command", "yes", "--save", "")
	conn := e2e.DialNode(t, c, 0)
	expectSteps(t, conn, [][2]string{{"DEBUG POPULATE 100000", "OK"}, {"SAVE", "OK"}, {"FLUSHDB", "OK"}})
	conn.Send(append([]string{"DEBUG", "RELOAD", "NOSAVE"}, options...)...)
	e2e.Must(t, conn.Flush())
	reply := make(chan string, 1)
	go func() { // Ends with the connection.
		r, _ := conn.Receive() // The reply is empty after an error.
		reply <- string(r.Str)
	}()
	return c, reply
}

// The writes must arrive while the file is loading, which takes no simulated time.
func TestMergingReloadKeepsConcurrentWrites(t *testing.T) {
	t.Parallel()
	c, reply := reloadSlowly(t, "NOFLUSH", "MERGE")
	conn, writes := e2e.DialNode(t, c, 0), 0
	for ; writes == 0 || len(reply) == 0; writes++ {
		e2e.Do(t, conn, "INCR", "counter")
	}
	expectSteps(t, conn, [][2]string{{"GET counter", strconv.Itoa(writes)}, {"DBSIZE", "100001"}})
}

// Resharding must begin while the file is loading, which takes no simulated time.
func TestReshardingBeginsDuringReload(t *testing.T) {
	t.Parallel()
	c, reply := reloadSlowly(t)
	e2e.Must(t, c.Divide(t.Context(), 3))
	if got := <-reply; got != "OK" {
		t.Errorf("the reload replies %q", got)
	}
	expectSteps(t, e2e.DialNode(t, c, 0), [][2]string{{"DBSIZE", "100000"}})
}
