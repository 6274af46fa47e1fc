package plain

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// A limitedNode runs in a control group of its own, so the kernel kills it if it exceeds its limit.
type limitedNode struct {
	*harness.Cluster
	t     *testing.T
	limit func(mebibytes int, nodes ...int)
}

func startLimited(t *testing.T) limitedNode { return startLimitedNodes(t, 1) }

// startLimitedNodes starts nodes without a limit, and then gives each 256 MiB.
func startLimitedNodes(t *testing.T, count int) limitedNode {
	c, limit := harness.NewLimited(t, harness.Options{Kind: harness.Quorate{Plain: count > 1}, Nodes: count,
		Args: []string{"--enable-debug-command", "yes"}}, 256)
	return limitedNode{c, t, limit}
}

func (n limitedNode) restart() {
	e2e.Must(n.t, errors.Join(n.Node(0).Crashed(), n.Kill(0), n.Restart(0), n.WaitReady(context.Background())))
}

// pipeline sends count commands, in which {i} is their number, and returns how many got OOM.
func (n limitedNode) pipeline(count int, command string) (refused int) {
	n.t.Helper()
	conn := e2e.DialNode(n.t, n.Cluster, 0)
	for i := range count {
		conn.Send(strings.Fields(strings.ReplaceAll(command, "{i}", fmt.Sprint(i+1)))...)
	}
	e2e.Must(n.t, conn.Flush())
	for range count {
		reply, err := conn.Receive()
		if e2e.Must(n.t, err); strings.HasPrefix(oneLine(reply), "OOM") {
			refused++
		} else if reply.IsError() {
			n.t.Fatalf("%.40s: %s", command, reply.Str)
		}
	}
	return refused
}

func (n limitedNode) await(command, want string) {
	n.t.Helper()
	e2e.Eventually(n.t, command+" replies "+want, func() error {
		reply, err := e2e.Ask(n.Addr(0), strings.Fields(command)...)
		if strings.HasPrefix(oneLine(reply), want) {
			return nil
		}
		return errors.Join(errors.New(oneLine(reply)), err)
	})
}

// TestMemoryLimitCountsUntouchedValues creates values that need their memory only when they change.
func TestMemoryLimitCountsUntouchedValues(t *testing.T) {
	for name, c := range map[string]struct{ create, use string }{
		"filters": {"BF.RESERVE k{i} 0.01 2000000", "BF.ADD k%d {i}"},
		"copies":  {"COPY first k{i}", "BF.ADD k%d {i}"},
		"bitmaps": {"SETBIT k{i} 24000000 1", "SETBIT k%d {i}00000 1"},
	} {
		t.Run(name, func(t *testing.T) {
			const keys = 150
			n := startLimited(t)
			n.pipeline(1, "BF.RESERVE first 0.01 2000000")
			accepted := keys - n.pipeline(keys, c.create)
			if accepted < 20 || accepted > 100 {
				t.Fatalf("%d values of about 3 MB were accepted", accepted)
			}
			for i := range accepted {
				n.pipeline(240, fmt.Sprintf(c.use, i+1))
			}
			size := e2e.Text(t, n.Addr(0), "DBSIZE")
			n.restart()
			n.await("DBSIZE", size)
		})
	}
}

func TestMemoryLimitStopsIndexBuild(t *testing.T) {
	const count = "FT.SEARCH large * LIMIT 0 0"
	n := startLimited(t)
	n.pipeline(1, "FT.CREATE small SCHEMA n NUMERIC")
	n.pipeline(2000, "HSET k{i} n {i} v "+strings.Repeat("abc?", 4096))
	create := "FT.CREATE large SCHEMA"
	for i := range 8 {
		create += fmt.Sprintf(" v AS v%d VECTOR FLAT 6 TYPE FLOAT32 DIM 4096 DISTANCE_METRIC L2", i)
	}
	n.pipeline(1, "JSON.SET points $ ["+strings.Repeat("[1,2],", 60000)+"[1,2]]") // Its links are touched only later.
	n.pipeline(1, "FT.CREATE graph ON JSON SCHEMA $[*] AS v VECTOR HNSW 8 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2 M 512")
	n.await("FT.SEARCH graph * LIMIT 0 0", "OOM index")
	n.pipeline(1, "FT.DROPINDEX graph")
	n.pipeline(1, create)
	n.await(count, "OOM index")
	n.restart()
	n.await(count, "OOM index")
	n.await("FT.SEARCH small * LIMIT 0 0", "[2000]")
	n.await("SET other 1", "OK")
	n.limit(1024)
	n.await(count, "[2000]")
}

func TestMemoryLimitLetsFullNodeRestart(t *testing.T) {
	n := startLimited(t)
	write := func(batch int) int { return n.pipeline(1000, fmt.Sprintf("SET %d:{i} %02000d", batch, 0)) }
	for batch := 0; write(batch) == 0; batch++ {
	}
	n.pipeline(300, "EVAL_RO return#string.rep('x',1e6) 0") // Reads only produce garbage.
	// The log becomes larger than the free memory, even after a snapshot.
	for batch := range 30 {
		write(batch)
	}
	size := e2e.Text(t, n.Addr(0), "DBSIZE")
	n.restart()
	n.await("DBSIZE", size)
}

// TestMemoryLimitSurvivesWritesDuringSnapshot changes more data than the node can keep twice.
func TestMemoryLimitSurvivesWritesDuringSnapshot(t *testing.T) {
	for name, c := range map[string]struct {
		keys   int
		create string
		change func(round int) string
	}{
		"strings": {55, "EVAL redis.call('SET',KEYS[1],string.rep('x',3e6)) 1 k%d",
			func(int) string { return "SETRANGE k{i} 0 y" }},
		"filters": {3, "BF.RESERVE k%d 0.01 38000000", func(round int) string {
			command := []byte("BF.MADD k{i}")
			for i := range 10000 {
				command = fmt.Appendf(command, " %d:%d", round, i)
			}
			return string(command)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			n, round := startLimited(t), 0
			for i := range c.keys {
				n.pipeline(1, fmt.Sprintf(c.create, i+1))
			}
			n.pipeline(c.keys, c.change(round))
			running := map[string]string{"BGREWRITEAOF": "aof_rewrite_in_progress", "BGSAVE": "rdb_bgsave_in_progress"}
			for _, command := range []string{"BGREWRITEAOF", "BGSAVE", "BGREWRITEAOF"} {
				n.await(command, "Background")
				for e2e.InfoNumber(t, n.Addr(0), "persistence", running[command]) == 1 {
					round++
					n.pipeline(c.keys, c.change(round))
				}
				n.pipeline(1, "DEL other") // A failed save must not stop writes.
			}
			if info := e2e.Text(t, n.Addr(0), "INFO", "persistence"); !strings.Contains(info, "aof_last_bgrewrite_status:ok") {
				t.Errorf("the log was not compacted: %s", info)
			}
			n.restart()
			n.await("DBSIZE", fmt.Sprint(c.keys))
		})
	}
}

// TestMemoryLimitSurvivesSweepsDuringSnapshot changes all parts of the values with short commands,
// in one log entry.
func TestMemoryLimitSurvivesSweepsDuringSnapshot(t *testing.T) {
	items := strings.Repeat(" marker "+strings.Repeat("x", 4000), 500)
	document := "[" + strings.Repeat(`{"n":1,"text":"`+strings.Repeat("x", 180)+`"},`, 10000) + "0]"
	for name, c := range map[string]struct{ create, sweep string }{
		"one list":  {"RPUSH {k}0" + items, "LREM {k}{n} 0 marker"},
		"lists":     {"RPUSH {k}{n}" + items, "LREM {k}{n} 0 marker"},
		"documents": {"JSON.SET {k}{n} $ " + document, "JSON.SET {k}{n} $[*].n 2"},
	} {
		t.Run(name, func(t *testing.T) {
			n := startLimited(t)
			conn := e2e.DialNode(t, n.Cluster, 0)
			do := func(command string, i int) {
				reply, err := conn.Do(strings.Fields(strings.ReplaceAll(command, "{n}", fmt.Sprint(i)))...)
				if e2e.Must(t, err); reply.IsError() {
					t.Fatalf("%.40s: %s", command, reply.Str)
				}
			}
			const count = 65
			for i := range count {
				do(c.create, i)
			}
			do("MULTI", 0)
			for i := range count {
				do(c.sweep, i)
			}
			n.await("BGSAVE", "Background")
			e2e.Eventually(t, "the snapshot has begun", func() error {
				if e2e.InfoNumber(t, n.Addr(0), "persistence", "current_save_keys_total") == 0 &&
					e2e.InfoNumber(t, n.Addr(0), "persistence", "rdb_bgsave_in_progress") == 1 {
					return errors.New("it has no keys yet")
				}
				return nil
			})
			do("EXEC", 0)
		})
	}
}

// TestMemoryLimitRefusesRewriteOfLargeDocument uses a document that does not fit twice.
func TestMemoryLimitRefusesRewriteOfLargeDocument(t *testing.T) {
	n := startLimited(t)
	n.await("JSON.SET doc $ []", "OK")
	for range 70 {
		n.pipeline(1, "JSON.ARRAPPEND doc $"+strings.Repeat(` {"a:b":1,"text":"`+strings.Repeat("x", 1900)+`"}`, 1000))
	}
	n.await(`JSON.NUMINCRBY doc $[*]["a:b"] 1`, "OOM")
	n.await(`JSON.NUMINCRBY doc $[7]["a:b"] 1`, "[2]")
	n.await(`EVAL redis.call('JSON.NUMINCRBY','doc','$[*]["a:b"]',1) 1 doc`, "OOM")
	n.await("BGREWRITEAOF", "Background")
	e2e.Eventually(t, "the snapshot is complete", func() error {
		if e2e.InfoNumber(t, n.Addr(0), "persistence", "aof_rewrite_in_progress") == 1 {
			return errors.New("it is in progress")
		}
		return nil
	})
	n.restart()
	n.await("JSON.ARRLEN doc", "70000")
}

// TestMemoryLimitAfterDataChangesShard frees memory in one shard, and uses it in another.
func TestMemoryLimitAfterDataChangesShard(t *testing.T) {
	const fill = "EVAL redis.call('SET',KEYS[1],string.rep('x',1e6)) 1 "
	n := startLimited(t)
	e2e.Must(t, n.Divide(t.Context(), 2))
	snapshots := func(want int) {
		e2e.Eventually(t, "the snapshots are complete", func() error {
			if log := n.LogTails(1000); strings.Count(log, "snapshot complete") < want {
				return errors.New(log)
			}
			return nil
		})
	}
	n.pipeline(150, fill+"{a}{i}")
	n.await("BGREWRITEAOF", "Background")
	snapshots(2)
	n.pipeline(150, "DEL {a}{i}")
	snapshots(3)
	accepted := 150 - n.pipeline(150, fill+"{b}{i}")
	n.restart()
	n.await("DBSIZE", fmt.Sprint(accepted))
}

// TestMemoryLimitNeedsNoSecondCopy runs commands on more data than the node can keep twice.
func TestMemoryLimitNeedsNoSecondCopy(t *testing.T) {
	n := startLimited(t)
	n.pipeline(1300, "EVAL redis.call('SET',KEYS[1],string.rep('x',1e5)) 1 {b}{i}")
	n.await("SAVE", "OK")
	n.pipeline(1, "DEBUG RELOAD NOSAVE")
	e2e.Must(t, n.Divide(t.Context(), 2)) // Scripts can now be rolled back.
	conn := e2e.DialNode(t, n.Cluster, 0)
	e2e.Do(t, conn, "EVAL", "for i = 1, 1300 do redis.call('EXPIRE', '{b}'..i, 9999) end", "1", "{b}")
	// After RENAME, the savepoint needs the whole value for the old name.
	const copying = "for i = 1, 1300 do redis.call('RENAME', '{b}'..i, i..'{b}') redis.call('SETBIT', i..'{b}', 0, 1) end"
	reply, err := conn.Do("EVAL", copying, "1", "{b}")
	if e2e.Must(t, err); !strings.HasPrefix(oneLine(reply), "OOM") {
		t.Errorf("a script that copies all values replies %s", oneLine(reply))
	}
}
