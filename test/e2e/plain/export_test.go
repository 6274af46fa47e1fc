package plain

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// serveExport kills a server, and starts another from its exported log.
func serveExport(t *testing.T, c *harness.Cluster) *harness.Cluster {
	e2e.Must(t, c.Kill(0))
	dir := t.TempDir()
	e2e.MustRun(t, []string{"log", "export", "--dir", c.Node(0).Dir(), "--out", filepath.Join(dir, "appendonlydir"), "--uncertain"})
	return e2e.StartStandalone(t, "--dir", dir, "--appendonly", "yes")
}

// A node that dies under load has key locks and pending write-backs, which the export must complete.
func TestLogExportCompletesTransactions(t *testing.T) {
	c := e2e.StartStandalone(t)
	e2e.Must(t, c.Divide(t.Context(), 4))
	names := func(client int) []string { return []string{fmt.Sprint("{a}", client), fmt.Sprint("{b}", client)} }
	var busy, ended sync.WaitGroup
	for client := range 16 {
		conn, keys := e2e.DialNode(t, c, 0), names(client)
		e2e.Do(t, conn, "SET", keys[0], "x")
		busy.Add(1)
		ended.Go(func() {
			started := sync.OnceFunc(busy.Done)
			defer started()
			for i := 0; ; i++ {
				if _, err := conn.Do("RENAME", keys[i%2], keys[1-i%2]); err != nil {
					return
				} else if i == 10 {
					started()
				}
			}
		})
	}
	busy.Wait()
	conn := e2e.DialNode(t, serveExport(t, c), 0)
	ended.Wait()
	for client := range 16 {
		expectRaw(t, conn, ":1\r\n", append([]string{"EXISTS"}, names(client)...)...)
	}
}

// Append-only files lack the items that were false positives, so the loader must use the writer's hash.
func TestReplayedFilterKeepsItsHash(t *testing.T) {
	for _, level := range []string{"7", "8"} {
		dir := t.TempDir()
		c := e2e.StartStandalone(t, "--quorate-feature-level", level, "--appendonly", "yes")
		e2e.AwaitText(t, c.Addr(0), "BF.RESERVE", "ready", "0.1", "1")
		conn := e2e.DialNode(t, c, 0)
		e2e.Eventually(t, "the base file", func() error {
			info := e2e.Text(t, c.Addr(0), "INFO", "persistence")
			if !strings.Contains(info, "aof_rewrite_in_progress:0") || !strings.Contains(info, "aof_rewrite_scheduled:0") {
				return errors.New(info)
			}
			// Clients are served a moment before the first rewrite begins.
			if !strings.Contains(info, "aof_enabled:1") || strings.Contains(info, "aof_last_rewrite_time_sec:-1") {
				return errors.New(info)
			}
			return nil
		})
		e2e.Do(t, conn, "BF.RESERVE", "f", "0.25", "100")
		check := []string{"BF.MEXISTS", "f"}
		for i := range 200 {
			check = append(check, fmt.Sprint(i))
			e2e.Do(t, conn, "BF.ADD", "f", fmt.Sprint(i))
		}
		e2e.Must(t, c.Terminate(0))
		e2e.Must(t, os.Rename(filepath.Join(c.Node(0).Dir(), "appendonlydir"), filepath.Join(dir, "appendonlydir")))
		loaded := e2e.StartStandalone(t, "--dir", dir, "--appendonly", "yes")
		expectRaw(t, e2e.DialNode(t, loaded, 0), "*200\r\n"+strings.Repeat(":1\r\n", 200), check...)
	}
}

// With four nodes and three replicas per shard, some nodes lack a shard, and their exports must
// name it.
func TestLogExportWarnsOfMissingShards(t *testing.T) {
	const nodes, shards = 4, 4
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: nodes, Loopback: true,
		Args: []string{"--quorate-initial-groups", fmt.Sprint(shards)}})
	for i := range nodes {
		e2e.AwaitText(t, c.Addr(i), "DBSIZE")
	}
	binary, err := harness.Binary()
	e2e.Must(t, err)
	missing := 0
	for i := range nodes {
		e2e.Must(t, c.Kill(i))
		printed, err := exec.Command(binary, "log", "export", "--dir", c.Node(i).Dir(), "--out", t.TempDir()).CombinedOutput()
		out := string(printed)
		if err != nil {
			t.Fatalf("node %d: %v\n%s", i, err, out)
		}
		for g := 1; g <= shards; g++ {
			exported := strings.Contains(out, fmt.Sprintf("group %d: 0 keys", g))
			warned := strings.Contains(out, fmt.Sprintf("no replica of group %d (slots ", g))
			if exported == warned {
				t.Errorf("node %d, group %d: exported is %t, and warned is %t:\n%s", i, g, exported, warned, out)
			}
			if !exported {
				missing++
			}
		}
	}
	if missing == 0 {
		t.Error("every node has every shard, so the test checks nothing")
	}
}
