package operations

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// setting returns a directive's value on a node.
func setting(t *testing.T, addr, name string) string {
	t.Helper()
	if all := e2e.Reply(t, addr, "CONFIG", "GET", name).Strings(); len(all) == 2 {
		return all[1]
	}
	t.Fatalf("%s has no %s", addr, name)
	return ""
}

// logged returns nil when a node's log has a line with all texts.
func logged(p *harness.Process, texts ...string) error {
	log, err := os.ReadFile(p.LogPath())
	if err != nil {
		return err
	}
	for line := range strings.Lines(string(log)) {
		if !slices.ContainsFunc(texts, func(s string) bool { return !strings.Contains(line, s) }) {
			return nil
		}
	}
	return fmt.Errorf("no line has all of %q", texts)
}

// TestSettingsEverywhere changes settings through each node in turn. Cluster-wide settings apply on
// all nodes by the time of the reply, and node-local settings stay local.
func TestSettingsEverywhere(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartCluster(t, "--maxmemory", "1gb")
		for i := range c.Len() {
			e2e.Eventually(t, "the feature level", func() error { return e2e.CheckFeatureLevel(c.Addr(i), int(rules.Newest)) })
		}
		var took []time.Duration
		for n := range 100 {
			size := fmt.Sprint(100000000 + n)
			began := time.Now()
			e2e.Text(t, c.Addr(n%c.Len()), "CONFIG", "SET", "maxmemory", size, "maxmemory-samples", fmt.Sprint(n+1))
			took = append(took, time.Since(began))
			for i := range c.Len() {
				if got := setting(t, c.Addr(i), "maxmemory"); got != size {
					t.Fatalf("change %d on node %d: node %d has %s at once, want %s", n, n%c.Len(), i, got, size)
				}
			}
		}
		slices.Sort(took)
		t.Logf("CONFIG SET took %v, the slowest %v", took[len(took)/2], took[len(took)-1])

		// One command can set both kinds, and sets neither if one fails.
		e2e.Text(t, c.Addr(0), "CONFIG", "SET", "loglevel", "verbose", "timeout", "77")
		if _, err := e2e.Ask(c.Addr(0), "CONFIG", "SET", "loglevel", "debug", "timeout", "78", "port", "1"); err == nil {
			t.Error("the port of a node is changed")
		}
		for i, level := range []string{"verbose", "notice", "notice"} {
			if got := setting(t, c.Addr(i), "loglevel") + setting(t, c.Addr(i), "timeout"); got != level+"77" {
				t.Errorf("node %d: loglevel and timeout %s", i, got)
			}
		}
		if all := strings.Fields(setting(t, c.Addr(1), "quorate-cluster-settings")); !slices.Contains(all, "maxmemory-policy") || slices.Contains(all, "port") {
			t.Errorf("quorate-cluster-settings has %v", all)
		}

		// Concurrent changes all take effect.
		done := make(chan error)
		names := []string{"slowlog-max-len", "latency-monitor-threshold", "lfu-log-factor", "tracking-table-max-keys", "acllog-max-len", "repl-ping-replica-period"}
		for i, name := range names {
			go func() {
				_, err := e2e.AskWithRetry(c.Addr(i%c.Len()), "CONFIG", "SET", name, "33")
				done <- err
			}()
		}
		for range names {
			e2e.Must(t, <-done)
		}
		for _, name := range names {
			for i := range c.Len() {
				if got := setting(t, c.Addr(i), name); got != "33" {
					t.Errorf("node %d has %s %s", i, name, got)
				}
			}
		}

		// A node that was down has the new settings before it serves again.
		e2e.Must(t, c.Kill(2))
		e2e.Text(t, c.Addr(0), "CONFIG", "SET", "maxmemory-policy", "allkeys-lfu", "hash-max-listpack-entries", "3")
		e2e.Must(t, c.Restart(2))
		e2e.Must(t, c.WaitReady(context.Background()))
		h := e2e.Shards(t, c)[2]
		if got := setting(t, c.Addr(2), "maxmemory-policy"); got != "allkeys-lfu" {
			t.Errorf("the node that was down has %s", got)
		}
		e2e.Reply(t, c.Addr(2), "HSET", h.Key("h", 0), "1", "1", "2", "2", "3", "3", "4", "4")
		if got := e2e.Text(t, c.Addr(2), "OBJECT", "ENCODING", h.Key("h", 0)); got != "hashtable" {
			t.Errorf("its group goes by other thresholds: %s", got)
		}

		// After a full restart, replicated settings take precedence over the configuration.
		for i := range c.Len() {
			e2e.Must(t, c.Terminate(i))
		}
		for i := range c.Len() {
			e2e.Must(t, c.Node(i).Start())
		}
		e2e.Must(t, c.WaitReady(context.Background()))
		for i := range c.Len() {
			if got := setting(t, c.Addr(i), "maxmemory"); got != "100000099" {
				t.Errorf("after a restart node %d has maxmemory %s", i, got)
			}
			e2e.Must(t, logged(c.Node(i), "[WARN]", "directive=maxmemory ", "configuration=1073741824", "in-force=100000099", "CONFIG REWRITE"))
		}
	})
}

// TestSettingsEviction checks that a new leader uses the eviction policy that was set through
// another node.
func TestSettingsEviction(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	c := e2e.StartCluster(t)
	h := e2e.Shards(t, c)[0]
	for i := range c.Len() {
		e2e.Eventually(t, "the feature level", func() error { return e2e.CheckFeatureLevel(c.Addr(i), int(rules.Newest)) })
	}
	e2e.Text(t, c.Addr(0), "CONFIG", "SET", "maxmemory-policy", "allkeys-random")
	e2e.Must(t, c.Kill(0))
	var leader string
	e2e.Eventually(t, "another node leads", func() error {
		for i := 1; i < c.Len(); i++ {
			if _, err := e2e.Ask(c.Addr(i), "SET", h.Key("a", 0), strings.Repeat("x", 10000)); err == nil {
				leader = c.Addr(i)
				return nil
			}
		}
		return fmt.Errorf("nobody takes %s", h.Key("a", 0))
	})
	e2e.Text(t, leader, "CONFIG", "SET", "maxmemory", "1")
	e2e.Eventually(t, "the key is evicted", func() error {
		r, err := e2e.AskWithRetry(leader, "EXISTS", h.Key("a", 0))
		if n, _ := r.Int(); err == nil && n != 0 {
			err = fmt.Errorf("it is there")
		}
		return err
	})
}

// TestSettingsRewrite checks that each node writes the effective settings to its own configuration
// file, and then uses that file.
func TestSettingsRewrite(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "node.conf")
	e2e.Must(t, os.WriteFile(file, []byte("maxmemory-samples 7\n"), 0o600))
	addr, p := startOneFile(t, file, "--cluster-enabled", "yes")
	e2e.AwaitConn(t, addr, nil, "SET", "k", "v")
	e2e.Text(t, addr, "CONFIG", "SET", "maxmemory-samples", "8", "requirepass", "hidden-word")
	admin := e2e.AwaitConn(t, addr, []string{"AUTH", "hidden-word"}, "PING")
	if r, err := admin.Do("CONFIG", "REWRITE"); err != nil || r.IsError() {
		t.Fatalf("%s %v", r.Raw, err)
	}
	content, err := os.ReadFile(file)
	if e2e.Must(t, err); !strings.Contains(string(content), "maxmemory-samples 8\n") || !strings.Contains(string(content), `requirepass "hidden-word"`) {
		t.Errorf("the file is now\n%s", content)
	}
	e2e.Must(t, p.Stop(e2e.Timeout))
	if log, err := os.ReadFile(p.LogPath()); err != nil || strings.Contains(string(log), "hidden-word") {
		t.Errorf("the log has the password: %v", err)
	}
	e2e.Must(t, p.Start())
	e2e.AwaitConn(t, addr, []string{"AUTH", "hidden-word"}, "PING")
	if logged(p, "the cluster's setting overrides") == nil {
		t.Error("what the file has is said to be overruled")
	}
}

// startOneFile starts a node with a writable configuration file.
func startOneFile(t *testing.T, file string, args ...string) (string, *harness.Process) {
	t.Helper()
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	dir := filepath.Join(t.TempDir(), "data")
	p := harness.NewProcess("node", dir, binary, append([]string{file, "--port", strconv.Itoa(ports[0]), "--dir", dir, "--bind", "127.0.0.1",
		"--quorate-metrics-port", "0"}, args...)...)
	e2e.Must(t, p.Start())
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(p.LogTail(20))
		}
		if err := p.Kill(); err != nil {
			t.Error(err)
		}
	})
	return harness.Addr(ports[0]), p
}

// TestSettingsAmongOld checks that CONFIG SET affects only one node, and logs that, while the
// cluster includes a node of the first release. After that node is upgraded, the next change
// applies to all.
func TestSettingsAmongOld(t *testing.T) {
	e2e.LongOnly(t)
	t.Parallel()
	old := e2e.ReleasedBinary(t)
	current, err := harness.Binary()
	e2e.Must(t, err)
	c := harness.New(t, harness.Options{Binary: old, Loopback: true})
	replace := func(i int) {
		t.Helper()
		e2e.Must(t, c.Terminate(i))
		c.Node(i).SetBinary(current)
		e2e.Must(t, c.Node(i).Start())
		e2e.Must(t, c.WaitReady(context.Background()))
	}
	replace(0)
	replace(1)
	e2e.Text(t, c.Addr(0), "CONFIG", "SET", "slowlog-max-len", "11")
	for i, want := range []string{"11", "128", "128"} {
		if got := setting(t, c.Addr(i), "slowlog-max-len"); got != want {
			t.Errorf("beside an old build node %d has %s, want %s", i, got, want)
		}
	}
	e2e.Must(t, logged(c.Node(0), "[WARN]", "CONFIG SET changed only this node", "slowlog-max-len"))
	replace(2)
	for i := range c.Len() {
		e2e.Eventually(t, "the feature level rises", func() error { return e2e.CheckFeatureLevel(c.Addr(i), int(rules.Newest)) })
	}
	e2e.Text(t, c.Addr(1), "CONFIG", "SET", "slowlog-max-len", "12")
	for i := range c.Len() {
		if got := setting(t, c.Addr(i), "slowlog-max-len"); got != "12" {
			t.Errorf("among new builds node %d has %s", i, got)
		}
	}
}
