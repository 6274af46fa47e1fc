package persistence

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// nodeFile returns the path of a cluster node's RDB file.
func nodeFile(c *harness.Cluster, node int) string {
	return filepath.Join(c.Node(node).Dir(), "node.rdb")
}

// soundFile checks that redis-check-rdb accepts a file.
func soundFile(t *testing.T, path string) {
	t.Helper()
	if out, err := e2e.RunTool("", e2e.Tool(t, "redis-check-rdb"), path); err != nil || !strings.Contains(out, "RDB looks OK") {
		t.Errorf("%s: %v\n%s", path, err, out)
	}
}

// holdsAll checks that redis-server loads the cluster's keys and function from a file.
func holdsAll(t *testing.T, path, digest string, keys int64) {
	t.Helper()
	soundFile(t, path)
	redis := onFile(t, path)
	if d := e2e.Text(t, redis, "DEBUG", "DIGEST"); d != digest {
		t.Errorf("redis-server on %s has the digest %s, want %s", path, d, digest)
	}
	if r, err := e2e.Ask(redis, "DBSIZE"); err != nil || string(r.Raw) != fmt.Sprintf(":%d\r\n", keys) {
		t.Errorf("redis-server on %s has %q keys, %v, want %d", path, r.Raw, err, keys)
	}
	if v := e2e.Text(t, redis, "FCALL", "seven", "0"); v != "7" {
		t.Errorf("FCALL: %q", v)
	}
}

// backgroundSaved waits until a node has finished saving and reports the given status.
func backgroundSaved(t *testing.T, addr, status string) {
	t.Helper()
	e2e.Eventually(t, addr+" has saved: "+status, func() error {
		info := e2e.Text(t, addr, "INFO", "persistence")
		if !strings.Contains(info, "rdb_last_bgsave_status:"+status+"\r\n") || !strings.Contains(info, "rdb_bgsave_in_progress:0\r\n") {
			return fmt.Errorf("%s", info)
		}
		return nil
	})
}

// keysTogether counts the keys of a cluster.
func keysTogether(t *testing.T, c *harness.Cluster) (n int64) {
	t.Helper()
	for i := range c.Len() {
		r := e2e.Reply(t, c.Addr(i), "DBSIZE")
		here, _ := r.Int()
		n += here
	}
	return n
}

// shutDown sends SHUTDOWN and waits for the node to exit.
func shutDown(t *testing.T, c *harness.Cluster, node int, options ...string) {
	t.Helper()
	exited := c.Node(node).Exited()
	if _, err := e2e.Ask(c.Addr(node), append([]string{"SHUTDOWN"}, options...)...); err == nil {
		t.Error("SHUTDOWN was answered")
	}
	select {
	case <-exited:
	case <-time.After(e2e.Timeout):
		t.Fatal("the node runs after SHUTDOWN")
	}
}

// TestRDBFileCluster checks that each cluster node writes an RDB file with the keys of all its
// shards, in the same situations as redis-server.
func TestRDBFileCluster(t *testing.T) {
	t.Parallel()
	c := e2e.StartCluster(t, "--save", "", "--dbfilename", "node.rdb", "--enable-protected-configs", "yes")
	hs := e2e.Shards(t, c)
	for i, h := range hs {
		addr := c.Addr(h.Node)
		for n := range 200 {
			e2e.Text(t, addr, "SET", h.Key("string", n), strings.Repeat("v", n), "PX", strconv.Itoa(100000000+n))
		}
		e2e.Text(t, addr, "HSET", h.Key("hash", i), "f", "v", "g", "1")
		e2e.Text(t, addr, "XADD", h.Key("stream", i), "5-1", "f", "v")
		e2e.Text(t, addr, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('seven', function() return 7 end)")
	}

	// Under load, the file is consistent and includes all previously acknowledged writes.
	m := e2e.StartTransfers(t, c, hs)
	e2e.Eventually(t, "the movers move", func() error {
		for _, n := range m.Acked() {
			if n < 100 {
				return errors.New("not yet")
			}
		}
		return nil
	})
	before := m.Acked()
	for i := range c.Len() {
		e2e.Text(t, c.Addr(i), "BGSAVE")
	}
	for i := range c.Len() {
		backgroundSaved(t, c.Addr(i), "ok")
	}
	m.Stop()
	for i := range c.Len() {
		soundFile(t, nodeFile(c, i))
		m.CheckRestored(t, onFile(t, nodeFile(c, i)), before)
	}

	// Each node's file matches its digest and holds all keys of the cluster. A redis-server in
	// cluster mode and a node in plain mode can also load it.
	e2e.AwaitEqualReplicas(t, c)
	digest, keys := e2e.Text(t, c.Addr(0), "DEBUG", "DIGEST"), keysTogether(t, c)
	if keys < 600 {
		t.Fatalf("the cluster has %d keys", keys)
	}
	for i := range c.Len() {
		e2e.Save(t, c.Addr(i))
		holdsAll(t, nodeFile(c, i), digest, keys)
		if info := e2e.Text(t, c.Addr(i), "INFO", "persistence"); !strings.Contains(info, "rdb_changes_since_last_save:0\r\n") {
			t.Errorf("after SAVE: %s", info)
		}
		groups := map[string]bool{}
		for _, s := range e2e.SnapshotFiles(t, c, i) {
			groups[filepath.Dir(filepath.Dir(filepath.Dir(s)))] = true
		}
		if len(groups) != len(hs) {
			t.Errorf("SAVE has left Raft snapshots in %v", groups)
		}
	}
	whole, err := os.ReadFile(nodeFile(c, 0))
	e2e.Must(t, err)
	home := t.TempDir()
	e2e.Must(t, os.WriteFile(filepath.Join(home, "dump.rdb"), whole, 0o600))
	shard := e2e.StartRedis(t, "--cluster-enabled", "yes", "--dir", home)
	if d := e2e.Text(t, shard, "DEBUG", "DIGEST"); d != digest {
		t.Errorf("redis-server in cluster mode has the digest %s, want %s", d, digest)
	}
	plain := e2e.StartStandalone(t, "--dir", home)
	if d := e2e.Text(t, plain.Addr(0), "DEBUG", "DIGEST"); d != digest {
		t.Errorf("a node in plain mode has the digest %s, want %s", d, digest)
	}
	e2e.MustRun(t, []string{"restore", "--from", nodeFile(c, 0), "--to", plain.Addr(0), "--flush", "--verify"}, "all data is there: yes", "extra: 0\n")

	// Save points count the changes in all shards of the node, including those that it does not
	// lead.
	for i := range c.Len() {
		e2e.Must(t, os.Remove(nodeFile(c, i)))
		e2e.Text(t, c.Addr(i), "CONFIG", "SET", "save", "1 3")
	}
	for n := range 3 {
		e2e.Text(t, c.Addr(hs[0].Node), "SET", hs[0].Key("point", n), "v")
	}
	for i := range c.Len() {
		e2e.Eventually(t, "the save point leaves a file", func() error { _, err := os.Stat(nodeFile(c, i)); return err })
		backgroundSaved(t, c.Addr(i), "ok") // The file appears before the save ends.
		soundFile(t, nodeFile(c, i))
	}

	// CONFIG SET dbfilename and dir move it.
	other := t.TempDir()
	e2e.Text(t, c.Addr(1), "CONFIG", "SET", "dbfilename", "moved.rdb", "dir", other)
	e2e.Save(t, c.Addr(1))
	soundFile(t, filepath.Join(other, "moved.rdb"))
	e2e.Text(t, c.Addr(1), "CONFIG", "SET", "dbfilename", "node.rdb", "dir", c.Node(1).Dir())

	// If the file cannot be written, only the shards that this node leads refuse writes. They
	// recover automatically.
	e2e.AwaitEqualReplicas(t, c)
	victim, h := c.Addr(2), hs[2]
	e2e.Must(t, os.Remove(nodeFile(c, 2)))
	e2e.Must(t, os.MkdirAll(filepath.Join(nodeFile(c, 2), "x"), 0o700))
	if _, err := e2e.Ask(victim, "SAVE"); err == nil || err.Error() != "SAVE: ERR" {
		t.Errorf("SAVE where a directory is in the way: %v", err)
	}
	e2e.Text(t, victim, "SET", h.Key("refused", 1), "not yet")
	e2e.Text(t, victim, "CONFIG", "SET", "save", "1 1")
	backgroundSaved(t, victim, "err")
	e2e.Eventually(t, "writes are refused", func() error {
		if _, err := e2e.AskWithRetry(victim, "SET", h.Key("refused", 1), "v"); err == nil || !strings.HasPrefix(err.Error(), "SET: MISCONF ") {
			return fmt.Errorf("%v", err)
		}
		return nil
	})
	e2e.Text(t, c.Addr(hs[0].Node), "SET", hs[0].Key("elsewhere", 1), "v")
	e2e.Must(t, os.RemoveAll(nodeFile(c, 2)))
	backgroundSaved(t, victim, "ok")
	e2e.Text(t, victim, "SET", h.Key("refused", 1), "v")

	// SHUTDOWN hands over leadership and then writes the file. SIGKILL leaves the previous file.
	e2e.AwaitEqualReplicas(t, c)
	digest, keys = e2e.Text(t, c.Addr(0), "DEBUG", "DIGEST"), keysTogether(t, c)
	for i := range c.Len() {
		e2e.Text(t, c.Addr(i), "CONFIG", "SET", "save", "3600 1")
	}
	e2e.Save(t, c.Addr(1))
	e2e.Must(t, os.RemoveAll(nodeFile(c, 0)))
	shutDown(t, c, 0)
	holdsAll(t, nodeFile(c, 0), digest, keys)
	e2e.Eventually(t, "another node has the group", func() error {
		for i := 1; i < c.Len(); i++ {
			if _, err := e2e.Ask(c.Addr(i), "SET", hs[0].Key("left", 1), "v"); err == nil {
				return nil
			}
		}
		return errors.New("nobody")
	})
	e2e.Must(t, c.Kill(1))
	holdsAll(t, nodeFile(c, 1), digest, keys)

	// A node that does not yet know the commit index reports that, and keeps the old file.
	e2e.Must(t, c.Terminate(2))
	old, err := os.ReadFile(nodeFile(c, 1))
	e2e.Must(t, err)
	e2e.Must(t, c.Restart(1))
	e2e.Eventually(t, "SAVE says what is missing", func() error {
		r, err := wire.Once(t.Context(), c.Addr(1), e2e.ReplyTimeout, "SAVE")
		if err == nil || !strings.HasPrefix(string(r.Str), "ERR this node does not currently have all its data: ") {
			return fmt.Errorf("%q %v", r.Raw, err)
		}
		return nil
	})
	e2e.Text(t, c.Addr(1), "BGSAVE")
	backgroundSaved(t, c.Addr(1), "err")
	e2e.Must(t, c.Terminate(1))
	if now, err := os.ReadFile(nodeFile(c, 1)); err != nil || !bytes.Equal(now, old) {
		t.Errorf("a node without a quorum has written its file: %v", err)
	}

	// A foreign file is neither loaded nor lost.
	theirs := []byte("REDIS0011 and something that nobody else has")
	e2e.Must(t, os.WriteFile(nodeFile(c, 1), theirs, 0o600))
	for i := range c.Len() {
		e2e.Must(t, c.Restart(i))
	}
	e2e.Must(t, c.WaitReady(t.Context()))
	e2e.Save(t, c.Addr(1))
	soundFile(t, nodeFile(c, 1))
	if kept, err := os.ReadFile(nodeFile(c, 1) + ".found"); err != nil || !bytes.Equal(kept, theirs) {
		t.Errorf("the file that was there before: %q, %v", kept, err)
	}
	e2e.Save(t, c.Addr(1))
	if again, err := filepath.Glob(nodeFile(c, 1) + ".found-*"); err != nil || len(again) > 0 {
		t.Errorf("a node keeps its own file: %v %v", again, err)
	}
	if log := c.Node(1).LogTail(400); !strings.Contains(log, "found an RDB file that this node did not write") ||
		!strings.Contains(log, "renamed existing files") {
		t.Errorf("the log doesn't say what became of the file: %s", log)
	}
}

// TestShutdownSaveCluster checks that SHUTDOWN SAVE hands over leadership before it saves. If
// saving fails, the node keeps running and leads again.
func TestShutdownSaveCluster(t *testing.T) {
	t.Parallel()
	c := e2e.StartCluster(t, "--save", "", "--dbfilename", "node.rdb")
	hs := e2e.Shards(t, c)
	for _, h := range hs {
		e2e.Text(t, c.Addr(h.Node), "SET", h.Key("k", 1), "v")
	}
	e2e.Must(t, os.MkdirAll(filepath.Join(nodeFile(c, 0), "x"), 0o700))
	if _, err := e2e.Ask(c.Addr(0), "SHUTDOWN", "SAVE"); err == nil || err.Error() != "SHUTDOWN: ERR Errors trying to SHUTDOWN. Check logs." {
		t.Errorf("SHUTDOWN SAVE where a directory is in the way: %v", err)
	}
	e2e.Shards(t, c)
	e2e.Text(t, c.Addr(0), "SET", hs[0].Key("k", 2), "v")
	e2e.Must(t, os.RemoveAll(nodeFile(c, 0)))
	e2e.AwaitEqualReplicas(t, c)
	digest := e2e.Text(t, c.Addr(1), "DEBUG", "DIGEST")
	shutDown(t, c, 0, "SAVE")
	soundFile(t, nodeFile(c, 0))
	if d := e2e.Text(t, onFile(t, nodeFile(c, 0)), "DEBUG", "DIGEST"); d != digest {
		t.Errorf("the file has the digest %s, want %s", d, digest)
	}
}

// TestChangesAfterSaveCluster checks that entries that a follower applies just before saving are in
// the file, and do not count as changes since the last save.
func TestChangesAfterSaveCluster(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartCluster(t, "--save", "")
		for _, h := range e2e.Shards(t, c) {
			e2e.Text(t, c.Addr(h.Node), "EVAL", "for i = 1, 20000 do redis.call('zadd', KEYS[1], i, i) end return 'OK'", "1", h.Key("big", 0))
			other := c.Addr((h.Node + 1) % c.Len())
			e2e.Text(t, other, "SAVE")
			if info := e2e.Text(t, other, "INFO", "persistence"); !strings.Contains(info, "rdb_changes_since_last_save:0\r\n") {
				t.Errorf("after SAVE and no write: %s", info)
			}
		}
	})
}
