package persistence

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/aof"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
)

// loadsFiles checks that redis-server has the given digest after loading a copy of a node's
// append-only files. It retries because the files may lag by a second or a rewrite.
func loadsFiles(t *testing.T, c *harness.Cluster, node int, digest string) (addr string) {
	t.Helper()
	// Each check starts a redis-server, so the interval is long.
	err := poll.Every(t.Context(), 200*time.Millisecond, e2e.Timeout, func() (err error) {
		if addr, err = onFiles(t, filepath.Join(c.Node(node).Dir(), "appendonlydir")); err != nil {
			return err
		}
		if d := e2e.Text(t, addr, "DEBUG", "DIGEST"); d != digest {
			return fmt.Errorf("digest %s, want %s", d, digest)
		}
		return nil
	})
	if err != nil {
		t.Fatalf("node %d: redis-server on its append-only files: %v", node, err)
	}
	return addr
}

// onFiles starts redis-server on a copy of append-only files. It may fail if they are rewritten
// during the copy.
func onFiles(t *testing.T, path string) (string, error) {
	t.Helper()
	dir := t.TempDir()
	from := aof.Dir{Path: path, Name: "appendonly.aof"}
	to := aof.Dir{Path: filepath.Join(dir, "appendonlydir"), Name: from.Name}
	e2e.Must(t, os.Mkdir(to.Path, 0o700))
	m, err := from.Manifest()
	if err != nil || m == nil {
		return "", fmt.Errorf("no manifest: %w", err)
	}
	for _, f := range slices.Backward(m.Files()) { // Only the last file still grows.
		b, err := os.ReadFile(filepath.Join(from.Path, f.Name))
		if err == nil {
			err = os.WriteFile(filepath.Join(to.Path, f.Name), b, 0o600)
		}
		if err != nil {
			return "", err
		}
	}
	e2e.Must(t, to.WriteManifest(m))
	server := e2e.Tool(t, "redis-server")
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	p := harness.NewProcess("redis", dir, server, "--port", strconv.Itoa(ports[0]), "--bind", "127.0.0.1", "--save", "", "--appendonly", "yes", "--enable-debug-command", "yes")
	e2e.Must(t, p.Start())
	t.Cleanup(func() { e2e.Must(t, p.Kill()) })
	exited, addr := p.Exited(), harness.Addr(ports[0])
	return addr, poll.Until(t.Context(), e2e.Timeout, func() error {
		select {
		case <-exited:
			return poll.Stop(errors.New(p.LogTail(10)))
		default:
			return e2e.ErrorOf(e2e.Ask(addr, "DBSIZE"))
		}
	})
}

// TestAppendOnlyCluster checks that with appendonly yes, each cluster node maintains append-only
// files from which redis-server loads all keys of the node's shards, whatever happens to those
// shards.
func TestAppendOnlyCluster(t *testing.T) {
	e2e.LongOnly(t)
	c := e2e.StartCluster(t, "--appendonly", "yes", "--save", "")
	hs := e2e.Shards(t, c)
	all := func(when string) (addrs []string) {
		t.Helper()
		e2e.AwaitEqualReplicas(t, c)
		digest := e2e.Text(t, c.Addr(0), "DEBUG", "DIGEST")
		for i := range c.Len() {
			addrs = append(addrs, loadsFiles(t, c, i, digest))
		}
		t.Log("all files have ", digest, " ", when)
		return addrs
	}
	for i, h := range hs {
		addr := c.Addr(h.Node)
		e2e.Text(t, addr, "SET", h.Key("string", i), "v", "EX", "100000")
		e2e.Text(t, addr, "RPUSH", h.Key("list", i), "a", "b", "c")
		e2e.Text(t, addr, "SADD", h.Key("set", i), "1", "2", "3", "4", "5", "6")
		e2e.Text(t, addr, "XADD", h.Key("stream", i), "*", "f", "v")
		e2e.Text(t, addr, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('seven', function() return 7 end)")
	}
	// The digest does not cover functions.
	e2e.Eventually(t, "there is the function", func() error {
		for _, redis := range all("in the beginning") {
			if r, err := e2e.Ask(redis, "FCALL", "seven", "0"); err != nil || string(r.Str) != "7" {
				return fmt.Errorf("FCALL: %q %v", r.Raw, err)
			}
		}
		return nil
	})

	// Test commands that depend on randomness or time, and transactions, which must remain atomic
	// in the files.
	for i, h := range hs {
		addr := c.Addr(h.Node)
		e2e.Text(t, addr, "SPOP", h.Key("set", i), "2")
		e2e.Text(t, addr, "INCRBYFLOAT", h.Key("float", i), "0.1")
		e2e.Text(t, addr, "EVAL", "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('PEXPIRE', KEYS[1], 100000000)", "1", h.Key("script", i), "x")
	}
	all("after commands that depend on chance and time")

	// Rewrite the files during writes to all shards. No increment may be missing, and each pair
	// must sum to zero.
	m := e2e.StartTransfers(t, c, hs)
	e2e.Eventually(t, "the movers move", func() error {
		for _, n := range m.Acked() {
			if n == 0 {
				return errors.New("not yet")
			}
		}
		return nil
	})
	var stop atomic.Bool
	var wg sync.WaitGroup
	for i := range c.Len() {
		// Ends when stop is set; the test waits.
		wg.Go(func() {
			for !stop.Load() {
				_, _ = e2e.Ask(c.Addr(i), "BGREWRITEAOF") // This fails if a rewrite is running.
				time.Sleep(300 * time.Millisecond)
			}
		})
	}
	looked := 0
	for deadline := time.Now().Add(8 * time.Second); time.Now().Before(deadline) || looked == 0 && time.Now().Before(deadline.Add(e2e.Timeout)); {
		before := m.Acked()
		// The files may lag by a second, and followers slightly more.
		time.Sleep(1500 * time.Millisecond)
		if redis, err := onFiles(t, filepath.Join(c.Node(looked%3).Dir(), "appendonlydir")); err == nil {
			m.CheckRestored(t, redis, before)
			looked++
		}
	}
	stop.Store(true)
	wg.Wait()
	m.Stop()
	if looked == 0 {
		t.Error("the files were never looked at")
	}
	info := e2e.Text(t, c.Addr(0), "INFO", "persistence")
	for _, want := range []string{"aof_enabled:1\r\n", "aof_last_bgrewrite_status:ok\r\n", "aof_last_write_status:ok\r\n", "aof_current_size:"} {
		if !strings.Contains(info, want) {
			t.Errorf("no %q in %s", want, info)
		}
	}
	all("after rewrites")

	// FLUSHALL in one shard affects only that shard's keys.
	e2e.Text(t, c.Addr(hs[1].Node), "FLUSHALL")
	e2e.Text(t, c.Addr(hs[1].Node), "SET", hs[1].Key("behind", 1), "FLUSHALL")
	all("after FLUSHALL of one group")
	for _, h := range hs {
		e2e.Text(t, c.Addr(h.Node), "FUNCTION", "FLUSH")
	}
	// The digest does not cover functions.
	e2e.Eventually(t, "there are no functions after FUNCTION FLUSH", func() error {
		for _, redis := range all("after FUNCTION FLUSH") {
			if r := e2e.Reply(t, redis, "FUNCTION", "LIST"); len(r.Elems) != 0 {
				return fmt.Errorf("FUNCTION LIST: %q", r.Raw)
			}
		}
		return nil
	})

	// Move the leadership and restart a node, after SIGTERM and after SIGKILL.
	e2e.Must(t, c.Terminate(0))
	e2e.Eventually(t, "another node has the group", func() error {
		for i := 1; i < c.Len(); i++ {
			if _, err := e2e.Ask(c.Addr(i), "SET", hs[0].Key("moved", 1), "v"); err == nil {
				return nil
			}
		}
		return errors.New("nobody")
	})
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(t.Context()))
	e2e.Shards(t, c)
	all("after a restart")
	e2e.Must(t, c.Kill(2))
	e2e.Must(t, c.Restart(2))
	e2e.Must(t, c.WaitReady(t.Context()))
	e2e.Shards(t, c)
	e2e.Text(t, c.Addr(2), "SET", hs[2].Key("again", 1), "v")
	all("after kill -9")

	// CONFIG SET disables and enables the files, and foreign files are preserved.
	e2e.Text(t, c.Addr(1), "CONFIG", "SET", "appendonly", "no")
	dir := filepath.Join(c.Node(1).Dir(), "appendonlydir")
	base, err := filepath.Glob(filepath.Join(dir, "*.base.rdb"))
	if err != nil || len(base) != 1 {
		t.Fatalf("bases %v %v", base, err)
	}
	e2e.Must(t, os.WriteFile(base[0], []byte("REDIS0011 of somebody else"), 0o600))
	e2e.Text(t, c.Addr(1), "SET", hs[1].Key("off", 1), "v")
	e2e.Text(t, c.Addr(1), "CONFIG", "SET", "appendonly", "yes")
	all("after it was off")
	if b, err := os.ReadFile(filepath.Join(dir+".found", filepath.Base(base[0]))); err != nil || string(b) != "REDIS0011 of somebody else" {
		t.Errorf("the files that were there before: %q %v", b, err)
	}
}
