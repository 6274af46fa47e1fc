package persistence

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/seeds"
)

// killAll sends SIGKILL to all nodes at nearly the same time, and restarts them.
func killAll(t *testing.T, c *harness.Cluster) {
	t.Helper()
	var wg sync.WaitGroup
	for i := range c.Len() {
		wg.Add(1)
		// Ends with the process it kills; waited for below.
		go func() {
			defer wg.Done()
			if err := c.Kill(i); err != nil {
				t.Error(err)
			}
		}()
	}
	wg.Wait()
	for i := range c.Len() {
		e2e.Must(t, c.Restart(i))
	}
	e2e.Must(t, c.WaitReady(context.Background()))
}

// TestKillAll kills all nodes of a cluster at once while clients write.
func TestKillAll(t *testing.T) {
	t.Parallel()
	seed := seeds.New(t)
	rnd := rand.New(rand.NewPCG(seed, 1))
	// A small limit makes it likely that a kill interrupts a snapshot.
	c := e2e.StartCluster(t, "--quorate-snapshot-log-bytes", "1mb")
	var before []*e2e.Load
	for round := range e2e.Scaled(3, 1) {
		l := e2e.StartLoad(t, c.Addrs(), 16, fmt.Sprint("all", round), nil)
		l.Wait(100 + rnd.Int64N(200))
		killAll(t, c)
		l.Wait(20)
		l.Finish()
		for _, old := range before {
			old.Check()
		}
		before = append(before, l)
	}
	e2e.AwaitEqualReplicas(t, c)
}

// TestKillPlain is like TestKillAll, for a single node.
func TestKillPlain(t *testing.T) {
	t.Parallel()
	seed := seeds.New(t)
	rnd := rand.New(rand.NewPCG(seed, 1))
	c := e2e.StartStandalone(t, "--appendfsync", "always", "--quorate-snapshot-log-bytes", "1mb")
	var before []*e2e.Load
	for round := range e2e.Scaled(5, 2) {
		l := e2e.StartLoad(t, c.Addrs(), 16, fmt.Sprint("plain", round), nil)
		l.Wait(200 + rnd.Int64N(400))
		killAll(t, c)
		l.Wait(20)
		l.Finish()
		for _, old := range before {
			old.Check()
		}
		before = append(before, l)
	}
	// Replaying the log and loading a snapshot produce the same keys.
	digest := e2e.Text(t, c.Addr(0), "DEBUG", "DIGEST")
	e2e.Compact(t, c.Addr(0))
	killAll(t, c)
	if got := e2e.Text(t, c.Addr(0), "DEBUG", "DIGEST"); got != digest {
		t.Errorf("digest is %s after a restart from a snapshot, was %s", got, digest)
	}
}

// fill writes the given number of bytes to every shard.
func fill(t *testing.T, c *harness.Cluster, own []e2e.Shard, name string, total int) {
	t.Helper()
	const size, atOnce = 16 << 10, 8
	value := strings.Repeat("0123456789abcdef", size/16)
	var wg sync.WaitGroup
	for _, h := range own {
		for part := range atOnce {
			wg.Add(1)
			// Ends when its share is written; waited for below.
			go func() {
				defer wg.Done()
				cl := e2e.NewClient(c.Addrs(), e2e.ReplyTimeout, rand.New(rand.NewPCG(uint64(part), uint64(h.Node))))
				defer cl.Close()
				for i := part; i*size < total; i += atOnce {
					// Overwriting a few keys grows the log but not the data set.
					if _, err := cl.Read("SET", h.Key(name, i%32), strconv.Itoa(i)+value); err != nil {
						t.Error(err)
						return
					}
				}
			}()
		}
	}
	wg.Wait()
}

// snapshotsOf counts the snapshots in a node's log.
func snapshotsOf(t *testing.T, c *harness.Cluster, node int, line string) int {
	t.Helper()
	log, err := os.ReadFile(c.Node(node).LogPath())
	e2e.Must(t, err)
	return strings.Count(string(log), line)
}

// compactedBeyond reports whether the first two nodes have compacted a group's log beyond the third
// node's last entry.
func compactedBeyond(t *testing.T, c *harness.Cluster, third map[string]map[string]string) bool {
	t.Helper()
	for group, f := range third {
		last, err := strconv.Atoi(f["last"])
		e2e.Must(t, err)
		line := regexp.MustCompile(`group-` + strings.TrimPrefix(group, "group") + `\.raft: compacting logs: from=\d+ to=(\d+)`)
		nodes := 0
		for i := range 2 {
			log, err := os.ReadFile(c.Node(i).LogPath())
			e2e.Must(t, err)
			for _, m := range line.FindAllStringSubmatch(string(log), -1) {
				if to, _ := strconv.Atoi(m[1]); to > last {
					nodes++
					break
				}
			}
		}
		if nodes == 2 {
			return true
		}
	}
	return false
}

// TestSnapshots compacts the log while a node is down, so that it must catch up from a snapshot.
func TestSnapshots(t *testing.T) {
	t.Parallel()
	c := e2e.StartCluster(t, "--quorate-snapshot-log-bytes", "1mb", "--loglevel", "verbose")
	own := e2e.Shards(t, c)
	fill(t, c, own, "before", e2e.Scaled(6<<20, 3<<20))
	for i := range c.Len() {
		e2e.Eventually(t, "the logs are compacted", func() error {
			if n := snapshotsOf(t, c, i, "snapshot complete up to"); n < 3 {
				return fmt.Errorf("node %d has taken %d snapshots", i+1, n)
			}
			return nil
		})
	}
	var has map[string]map[string]string
	e2e.Eventually(t, "what node 3 has", func() (err error) { has, err = e2e.GroupInfo(c.Addr(2)); return err })
	e2e.Must(t, c.Kill(2))
	// Write more than the 16 MiB or so of log that a snapshot leaves. The number of entries depends
	// on how the writes are batched.
	for gone := false; !gone; gone = compactedBeyond(t, c, has) {
		fill(t, c, own[:2], "while away", e2e.Scaled(24<<20, 20<<20))
		for i := range 2 {
			e2e.Save(t, c.Addr(i))
		}
	}
	l := e2e.StartLoad(t, c.Addrs(), 4, "away", nil)
	l.Wait(50)
	restored := snapshotsOf(t, c, 2, "Installed remote snapshot")
	e2e.Must(t, c.Restart(2))
	e2e.Must(t, c.WaitReady(context.Background()))
	e2e.Shards(t, c)
	l.Finish()
	e2e.AwaitEqualReplicas(t, c)
	if n := snapshotsOf(t, c, 2, "Installed remote snapshot"); n <= restored {
		t.Errorf("node 3 has caught up without a snapshot (%d before, %d now)", restored, n)
	}
	// Reload everything from disk.
	killAll(t, c)
	e2e.Shards(t, c)
	e2e.AwaitEqualReplicas(t, c)
	l.Check()
}

// TestSave checks SAVE, BGSAVE and LASTSAVE, and the files that they produce.
func TestSave(t *testing.T) {
	t.Parallel()
	c := e2e.StartStandalone(t)
	addr := c.Addr(0)
	for _, cmd := range []string{"SET s v", "SET n 12345", "RPUSH l a b c", "SADD set 1 2 3", "SADD words x y", "HSET h f v g w",
		"ZADD z 1 a 2.5 b", "SET ttl v EX 10000"} {
		if _, err := e2e.Ask(addr, strings.Fields(cmd)...); err != nil && !strings.Contains(err.Error(), "unknown command") {
			t.Fatal(err) // Only unsupported types (docs/divergence.md) may be skipped.
		}
	}
	last := func() int64 {
		t.Helper()
		r, err := e2e.Ask(addr, "LASTSAVE")
		e2e.Must(t, err)
		n, ok := r.Int()
		if !ok {
			t.Fatalf("LASTSAVE: %q", r.Raw)
		}
		return n
	}
	before := last()
	// LASTSAVE counts whole seconds.
	e2e.Eventually(t, "the clock has gone on", func() error {
		if time.Now().Unix() <= before {
			return fmt.Errorf("still the same second")
		}
		return nil
	})
	if got := e2e.Text(t, addr, "BGSAVE"); got != "Background saving started" {
		t.Fatalf("BGSAVE: %s", got)
	}
	e2e.Eventually(t, "LASTSAVE shows that BGSAVE is done", func() error {
		if n := last(); n <= before {
			return fmt.Errorf("it is %d, was %d", n, before)
		}
		return nil
	})
	if info := e2e.Text(t, addr, "INFO", "persistence"); !strings.Contains(info, "rdb_last_bgsave_status:ok") ||
		!strings.Contains(info, "rdb_bgsave_in_progress:0") || !strings.Contains(info, "rdb_changes_since_last_save:0") {
		t.Errorf("INFO persistence after BGSAVE:\n%s", info)
	}
	e2e.Text(t, addr, "SET", "another", "v")
	if got := e2e.Text(t, addr, "SAVE"); got != "OK" {
		t.Fatalf("SAVE: %s", got)
	}
	e2e.Compact(t, addr)
	files := e2e.SnapshotFiles(t, c, 0)
	if len(files) == 0 {
		t.Fatal("no snapshot on the disk")
	}
	digest := e2e.Text(t, addr, "DEBUG", "DIGEST")
	e2e.Must(t, c.Terminate(0))
	t.Run("redis-check-rdb", func(t *testing.T) {
		check := e2e.Tool(t, "redis-check-rdb")
		for _, f := range files {
			out, err := e2e.RunTool("", check, f)
			if err != nil || !strings.Contains(out, "RDB looks OK!") {
				t.Errorf("%s: %v\n%s", f, err, out)
			}
		}
	})
	t.Run("redis-server loads it", func(t *testing.T) {
		e2e.Tool(t, "redis-server")
		newest := files[0]
		for _, f := range files {
			a, err := os.Stat(f)
			e2e.Must(t, err)
			b, err := os.Stat(newest)
			e2e.Must(t, err)
			if a.ModTime().After(b.ModTime()) {
				newest = f
			}
		}
		rdb, err := os.ReadFile(newest)
		e2e.Must(t, err)
		dir := t.TempDir()
		e2e.Must(t, os.WriteFile(filepath.Join(dir, "dump.rdb"), rdb, 0o600))
		r := harness.New(t, harness.Options{Kind: harness.Redis{}, Nodes: 1,
			Args: []string{"--dir", dir, "--enable-debug-command", "yes"}})
		if got := e2e.Text(t, r.Addr(0), "DEBUG", "DIGEST"); got != digest {
			t.Errorf("redis-server has digest %s of our snapshot, we have %s", got, digest)
		}
	})
	e2e.Must(t, c.Restart(0))
	e2e.Must(t, c.WaitReady(context.Background()))
	if got := e2e.Text(t, addr, "DEBUG", "DIGEST"); got != digest {
		t.Errorf("digest is %s after a restart, was %s", got, digest)
	}
}
