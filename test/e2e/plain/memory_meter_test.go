package plain

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestMachineIsTheLimit sends a short transaction that needs more than any machine has, to nodes
// without any other limit.
func TestMachineIsTheLimit(t *testing.T) {
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1})
	limit := e2e.InfoNumber(t, c.Addr(0), "memory", "process_memory_limit")
	if machine := e2e.InfoNumber(t, c.Addr(0), "memory", "total_system_memory"); limit <= 0 || limit > machine {
		t.Fatalf("the limit is %d bytes, and the machine has %d", limit, machine)
	}
	conn := e2e.DialNode(t, c, 0)
	e2e.Do(t, conn, "MULTI")
	for i := range 2 * limit >> 29 { // The pages of such a string stay untouched, should it be created.
		e2e.Do(t, conn, "SETBIT", fmt.Sprint(i), "4294967295", "1")
	}
	if reply, err := conn.Do("EXEC"); err != nil || !strings.Contains(string(reply.Str), "OOM") {
		t.Errorf("EXEC replies %.100s, %v", oneLine(reply), err)
	}
}

func TestConfiguredMemoryLimit(t *testing.T) {
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Loopback: true,
		Args: []string{"--quorate-memory-limit", "256mb"}})
	n := limitedNode{Cluster: c, t: t}
	if info := e2e.Text(t, c.Addr(0), "INFO", "memory"); !strings.Contains(info, "limit:268435456\r\nprocess_memory_limit_source:config") {
		t.Errorf("INFO shows %s", info)
	}
	// The script allocates 500 MB, and holds 100 kB.
	if got := e2e.Text(t, c.Addr(0), "EVAL", "local s = '' for i = 1, 1e4 do s = s .. 'abcdefghij' end return redis.call('APPEND', 'k', s)", "0"); got != "100000" {
		t.Errorf("the script replies %s", got)
	}
	n.await("SETRANGE large 300000000 x", "OOM")
	n.await("CONFIG SET quorate-memory-limit 1gb", "OK")
	n.await("SETRANGE large 300000000 x", "300000001")
}

// TestOversizedCommands pipelines commands that the node cannot read.
func TestOversizedCommands(t *testing.T) {
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Loopback: true,
		Args: []string{"--quorate-memory-limit", "128mb"}})
	conn, large := e2e.DialNode(t, c, 0), strings.Repeat("x", 40<<20)
	steps := [][2]string{
		{"SET k 1", "OK"}, {"SET k LARGE", "OOM"}, {"INCR k", "2"},
		{"MULTI", "OK"}, {"INCR k", "QUEUED"}, {"SET k LARGE", "OOM"}, {"EXEC", "EXECABORT"},
		{"WATCH LARGE", "OOM"}, {"MULTI", "OK"}, {"INCR k", "QUEUED"}, {"EXEC", "nil"},
		{"MULTI", "OK"}, {"INCR k", "QUEUED"}, {"EXEC", "3"},
	}
	for _, step := range steps {
		conn.Send(strings.Fields(strings.Replace(step[0], "LARGE", large, 1))...)
	}
	e2e.Must(t, conn.Flush())
	for _, step := range steps {
		if reply, err := conn.Receive(); err != nil || !strings.Contains(oneLine(reply), step[1]) {
			t.Fatalf("%s replies %.100s, %v; want %s", step[0], oneLine(reply), err, step[1])
		}
	}
}

// TestSmallFollowerIsAsked sends commands that fit on all nodes but one.
func TestSmallFollowerIsAsked(t *testing.T) {
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 3, Loopback: true,
		Args: []string{"--quorate-memory-limit", "512mb", "--quorate-initial-groups", "2"}})
	n, mset := limitedNode{Cluster: c, t: t}, []string{"MSET"}
	for i := range 35_000 {
		mset = append(mset, fmt.Sprintf("%0300d", i), "v")
	}
	e2e.Text(t, c.Addr(2), "CONFIG", "SET", "quorate-memory-limit", "128mb")
	for _, args := range [][]string{{"SETRANGE", "k", "120000000", "x"}, {"SET", "k", strings.Repeat("x", 40<<20)}, mset} {
		if got := n.survives(args...); !strings.HasPrefix(got, "OOM ") {
			t.Errorf("%s replies %q", args[0], got)
		}
	}
	n.await("SET k v", "OK")
	e2e.Must(t, c.Terminate(2))
	n.await("SETRANGE k 120000000 x", "120000001")
}

// TestTrackedKeysAreBounded reads keys whose names exceed the node's memory together.
func TestTrackedKeysAreBounded(t *testing.T) {
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Loopback: true,
		Args: []string{"--quorate-memory-limit", "128mb"}})
	conn := e2e.DialNode(t, c, 0)
	e2e.Do(t, conn, "CLIENT", "TRACKING", "ON")
	for i := range 3000 {
		e2e.Do(t, conn, "GET", fmt.Sprintf("%050000d", i))
	}
	if keys := e2e.InfoNumber(t, c.Addr(0), "stats", "tracking_total_keys"); keys == 0 || keys*50_000 > 32<<20 {
		t.Errorf("%d keys are tracked", keys)
	}
}

// survives sends a command, which may be refused, and returns the start of its reply.
func (n limitedNode) survives(args ...string) string {
	n.t.Helper()
	reply, err := e2e.Ask(n.Addr(0), args...)
	for i := range n.Len() {
		e2e.Must(n.t, n.Node(i).Crashed())
	}
	if !strings.HasPrefix(string(reply.Str), "OOM ") {
		e2e.Must(n.t, err)
	}
	return string(reply.Str)
}

const fillMegabyte = "EVAL redis.call('SET',KEYS[1],string.rep('x',1e6)) 1 fill{i}"

func TestMemoryLimitCountsParsedDocuments(t *testing.T) {
	n := startLimited(t)
	n.pipeline(150, fillMegabyte)
	if got := n.survives("JSON.SET", "j", "$", "["+strings.Repeat("1e15,", 2_500_000)+"0]"); !strings.HasPrefix(got, "OOM") {
		t.Errorf("a document of 47 MB: %s", got)
	}
	if got := n.survives("JSON.SET", "j", "$", "["+strings.Repeat("1,", 2_500_000)+"0]"); got != "OK" {
		t.Errorf("a document of 5 MB: %s", got)
	}
	n.restart()
	n.await("JSON.ARRLEN j", "2500001")
}

func TestMemoryLimitCountsRows(t *testing.T) {
	n := startLimited(t)
	n.pipeline(1, "FT.CREATE i SCHEMA n NUMERIC")
	n.pipeline(12_000, "HSET d{i} n {i} text "+strings.Repeat("x", 10_000))
	n.pipeline(1, "TS.CREATE t LABELS a b")
	n.survives("FT.SEARCH", "i", "*", "LIMIT", "0", "10000", "TIMEOUT", "60000")
	n.survives("FT.AGGREGATE", "i", "*", "LOAD", "*", "TIMEOUT", "60000")
	if got := n.survives("FT.SEARCH", "i", "*", "LIMIT", "0", "1000", "TIMEOUT", "60000"); got != "" {
		t.Errorf("a result of 10 MB: %s", got)
	}
	for i := range 45 {
		n.survives("EVAL", "for i = 1, 1e5 do redis.call('TS.ADD', 't', ARGV[1] * 1e5 + i, 1) end", "0", fmt.Sprint(i))
	}
	n.survives("TS.RANGE", "t", "-", "+")
	n.survives("TS.MRANGE", "-", "+", "FILTER", "a=b")
	n.survives("TS.MRANGE", "-", "+", "FILTER", "a=b", "GROUPBY", "a", "REDUCE", "avg")
}

func TestMemoryLimitCountsEffects(t *testing.T) {
	n := startLimitedNodes(t, 3)
	for i := range n.Len() {
		e2e.Text(t, n.Addr(i), "CONFIG", "SET", "appendonly", "yes")
	}
	n.pipeline(5000, "XADD s * f v")
	n.pipeline(1, "XGROUP CREATE s g 0")
	if got := n.survives("XREADGROUP", "GROUP", "g", strings.Repeat("c", 200_000), "STREAMS", "s", ">"); got != "" {
		t.Errorf("XREADGROUP: %s", got)
	}
	n.survives("SET", "k", "v")
}

// TestMemoryLimitCountsCaptures sends short commands that each record a large value four times.
func TestMemoryLimitCountsCaptures(t *testing.T) {
	n := startLimitedNodes(t, 3)
	n.pipeline(200, "SETRANGE doc:{i} 200000 x")
	n.pipeline(4, "CHANGES CREATE c{i} PREFIX doc: VALUES 256kb")
	n.pipeline(1000, "SETRANGE doc:1 0 {i}")
	n.pipeline(200, "PEXPIRE doc:{i} 1")
	n.pipeline(200, "DEL doc:{i}")
	n.pipeline(4, "CHANGES DROP c{i}")
	n.survives("GET", "k")
}

func TestMemoryLimitCountsClients(t *testing.T) {
	n, value := startLimited(t), strings.Repeat("x", 10_000)
	var clients sync.WaitGroup
	for range 40 {
		conn := e2e.DialNode(t, n.Cluster, 0)
		clients.Go(func() {
			for i := range 1001 {
				args := []string{"SET", "k", value}
				if i == 0 {
					args = []string{"MULTI"}
				}
				if reply, err := conn.Do(args...); err != nil || reply.IsError() && !strings.HasPrefix(string(reply.Str), "OOM ") {
					t.Errorf("command %d: %s, %v", i, reply.Str, err)
					return
				}
			}
		})
	}
	clients.Wait()
	watch := []string{"WATCH"}
	for i := range 1_000_000 {
		watch = append(watch, fmt.Sprint(i))
	}
	n.survives(watch...)
	n.survives("SET", "large", strings.Repeat("x", 200<<20))
	n.await("SET k v", "OK")
}

func TestMemoryLimitCountsLongTransactions(t *testing.T) {
	n := startLimited(t)
	n.pipeline(20_000, "PFADD h {i}")
	conn := e2e.DialNode(t, n.Cluster, 0)
	e2e.Do(t, conn, "MULTI")
	for i := range 24_000 {
		e2e.Do(t, conn, "PFMERGE", fmt.Sprint(i), "h")
	}
	if reply, err := conn.Do("EXEC"); err != nil || !strings.HasPrefix(string(reply.Str), "EXECABORT") {
		t.Errorf("EXEC replies %.100s, %v", oneLine(reply), err)
	}
	n.restart()
	n.await("DBSIZE", "1")
}

// TestScriptExceedsPartOfShard lets a script add more data than its shard's part of the free memory.
func TestScriptExceedsPartOfShard(t *testing.T) {
	c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Loopback: true,
		Args: []string{"--quorate-memory-limit", "256mb", "--quorate-initial-groups", "16"}})
	e2e.Eventually(t, "the server has its shards", func() error {
		if info := e2e.Text(t, c.Addr(0), "INFO", "quorate"); !strings.Contains(info, "shards:16") || !strings.Contains(info, "complete:yes") {
			return errors.New(info)
		}
		return nil
	})
	const push = "local s = string.rep('x', 1000) for i = 1, ARGV[1] do redis.call('RPUSH', KEYS[1], s) end"
	conn := e2e.DialNode(t, c, 0)
	conn.Send("EVAL", push, "1", "list", "30000")
	conn.Send("RPUSH", "list", "last")
	e2e.Must(t, conn.Flush())
	for _, want := range []string{"nil", "30001"} {
		reply, err := conn.Receive()
		if e2e.Must(t, err); oneLine(reply) != want {
			t.Errorf("the reply is %s, want %s", oneLine(reply), want)
		}
	}
	// The attempts of a script that can never fit must end.
	reply, err := conn.Do("EVAL", push, "1", "list", "500000")
	if e2e.Must(t, errors.Join(err, c.Node(0).Crashed())); !reply.IsError() || !strings.Contains(oneLine(reply), "memory") {
		t.Errorf("a script that adds 500 MB: %s", oneLine(reply))
	}
}

// TestMemoryLimitCountsRequestedKeys sends a short command that reads many long keys of other shards.
func TestMemoryLimitCountsRequestedKeys(t *testing.T) {
	c, _ := harness.NewLimited(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1,
		Args: []string{"--quorate-initial-groups", "8"}}, 256)
	n := limitedNode{Cluster: c, t: t}
	n.survives("EVAL", "for i = 1, 100000 do redis.call('RPUSH', KEYS[1], i) end", "1", "list")
	for _, length := range []int{300, 5000} {
		n.survives("SORT_RO", "list", "GET", strings.Repeat("k", length)+"*")
		n.survives("SORT", "list", "GET", strings.Repeat("k", length)+"*", "STORE", "sorted")
	}
}

// TestMemoryLimitCountsRepeatedNames reads many streams as a consumer with a long name, which the
// messages between nodes repeat for each stream.
func TestMemoryLimitCountsRepeatedNames(t *testing.T) {
	c, _ := harness.NewLimited(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 3,
		Args: []string{"--quorate-initial-groups", "4"}}, 256)
	n := limitedNode{Cluster: c, t: t}
	args := []string{"XREADGROUP", "GROUP", "g", strings.Repeat("c", 400_000), "STREAMS"}
	for i := range 1000 {
		args = append(args, fmt.Sprint(i))
	}
	if got := n.survives(append(args, slices.Repeat([]string{">"}, 1000)...)...); !strings.HasPrefix(got, "OOM") {
		t.Errorf("the reply is %s", got)
	}
}
