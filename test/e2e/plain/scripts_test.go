package plain

import (
	"crypto/sha1"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
	"github.com/quorate/quorate/test/wire"
)

// onPlainTopologies runs a test in simulated time on one node, at a follower of three, and on four
// shards. The test gets the node to send its commands to, and another node if there is one.
func onPlainTopologies(t *testing.T, test func(t *testing.T, c *harness.Cluster, node, other int)) {
	onPlainServers(t, simulation.Run, test)
}

// onPlainProcesses is like onPlainTopologies, with real processes.
func onPlainProcesses(t *testing.T, test func(t *testing.T, c *harness.Cluster, node, other int)) {
	onPlainServers(t, func(t *testing.T, test func(t *testing.T)) { test(t) }, test)
}

func onPlainServers(t *testing.T, within func(*testing.T, func(*testing.T)), test func(t *testing.T, c *harness.Cluster, node, other int)) {
	run := func(name string, test func(t *testing.T)) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			within(t, test)
		})
	}
	run("one node", func(t *testing.T) { test(t, e2e.StartStandalone(t), 0, 0) })
	run("follower", func(t *testing.T) {
		c := startPlainShards(t, 1)
		primary := e2e.LeaderOf(t, c)
		test(t, c, (primary+1)%3, (primary+2)%3)
	})
	run("four shards", func(t *testing.T) { test(t, startPlainShards(t, 4), 0, 1) })
}

// startPlainShards starts a plain server of three nodes.
func startPlainShards(t *testing.T, shards int) *harness.Cluster {
	t.Helper()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 3,
		Args: []string{"--enable-debug-command", "yes"}})
	if shards > 1 {
		e2e.Must(t, c.Divide(t.Context(), shards))
	}
	return c
}

// expectRaw sends a command and compares its reply, byte for byte.
func expectRaw(t *testing.T, conn *wire.Conn, want string, args ...string) {
	t.Helper()
	if got := string(e2e.Do(t, conn, args...).Raw); got != want {
		t.Errorf("%.200q: got %q, want %q", args, got, want)
	}
}

func TestScriptsWithManyUndeclaredKeys(t *testing.T) {
	const (
		items = 1000
		fill  = `for i = 1, tonumber(ARGV[1]) do
			redis.call('SET', 'item:' .. i, i)
			redis.call('SET', 'next:' .. i, i + 1)
			redis.call('SADD', 'all', 'item:' .. i)
		end`
		sum = `local n = 0
			for _, k in ipairs(redis.call('SMEMBERS', 'all')) do n = n + redis.call('GET', k) end
			return n`
		chain = `local at, n = '1', -1
			while at do at, n = redis.call('GET', 'next:' .. at), n + 1 end
			return n`
		byPattern = `local n = 0
			for _, k in ipairs(redis.call('KEYS', 'item:*')) do n = n + redis.call('GET', k) end
			return n`
		increment = `for _, k in ipairs(redis.call('SMEMBERS', 'all')) do redis.call('INCR', k) end
			return redis.call('INCR', 'runs')`
		byTime = `local t = redis.call('TIME')
			for i = 1, 50 do redis.call('SET', 'at:' .. i .. ':' .. t[1] .. t[2], i) end
			return 50`
		random = `for i = 1, 100 do redis.call('DEL', redis.call('SPOP', 'all')) end
			return redis.call('SCARD', 'all')`
	)
	total := fmt.Sprintf(":%d\r\n", items*(items+1)/2)
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		conn := e2e.DialNode(t, c, node)
		e2e.Do(t, conn, "EVAL", fill, "0", strconv.Itoa(items))
		expectRaw(t, conn, total, "EVAL", sum, "0")
		expectRaw(t, conn, total, "EVAL_RO", sum, "0")
		expectRaw(t, conn, total, "EVAL", byPattern, "0")
		expectRaw(t, conn, fmt.Sprintf(":%d\r\n", items), "EVAL", chain, "0")
		e2e.Do(t, conn, "FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('sum', function() "+sum+" end)")
		expectRaw(t, conn, total, "FCALL", "sum", "0")

		// However often a script is tried, it takes effect once.
		expectRaw(t, conn, ":1\r\n", "EVAL", increment, "0")
		expectRaw(t, conn, fmt.Sprintf(":%d\r\n", items*(items+1)/2+items), "EVAL", sum, "0")

		// These two would name other keys in every run.
		expectRaw(t, conn, ":50\r\n", "EVAL", byTime, "0")
		expectRaw(t, conn, fmt.Sprintf(":%d\r\n", items-100), "EVAL", random, "0")
		expectRaw(t, conn, fmt.Sprintf(":%d\r\n", 2*items+2+50-100), "DBSIZE")
	})
}

func TestScriptsQueryTheServer(t *testing.T) {
	const count = `redis.call('INCR', KEYS[1]) return redis.call('PUBSUB', 'NUMSUB', 'news')[2]`
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, other int) {
		e2e.Do(t, e2e.DialNode(t, c, other), "SUBSCRIBE", "news")
		conn := e2e.DialNode(t, c, node)
		expectRaw(t, conn, ":1\r\n", "EVAL", count, "1", "runs")
		expectRaw(t, conn, "*1\r\n$4\r\nnews\r\n", "EVAL_RO", `return redis.call('pubsub', 'channels')`, "0")
		expectRaw(t, conn, ":2\r\n", "EVAL", `return redis.call('COMMAND', 'INFO', 'get')[1][2]`, "0")

		e2e.Do(t, conn, "MULTI")
		e2e.Do(t, conn, "EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(count))), "1", "runs")
		e2e.Do(t, conn, "INCR", "runs")
		expectRaw(t, conn, "*2\r\n:1\r\n:3\r\n", "EXEC")

		conn.Send("INCR", "runs")
		conn.Send("EVAL", count, "1", "runs")
		conn.Send("INCR", "runs")
		e2e.Must(t, conn.Flush())
		var got strings.Builder
		for range 3 {
			r, err := conn.Receive()
			e2e.Must(t, err)
			got.Write(r.Raw)
		}
		if want := ":4\r\n:1\r\n:6\r\n"; got.String() != want {
			t.Errorf("pipeline: got %q, want %q", got.String(), want)
		}
	})
}

func TestScriptTimeRises(t *testing.T) {
	const calls = 500
	const add = `local t = redis.call('TIME')
		return redis.call('ZADD', KEYS[1], 0, t[1] .. string.format('%06d', t[2]))`
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		conn := e2e.DialNode(t, c, node)
		e2e.Do(t, conn, "SET", "ready", "1")
		for range calls {
			conn.Send("EVAL", add, "1", "times")
		}
		e2e.Must(t, conn.Flush())
		for i := range calls {
			if r, err := conn.Receive(); err != nil || string(r.Raw) != ":1\r\n" {
				t.Fatalf("call %d did not add a new time: %q, %v", i, r.Raw, err)
			}
		}
	})
}

// TestScriptFlushesAllShards combines a flush with declared and undeclared keys of all shards.
func TestScriptFlushesAllShards(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		const count = `local n = 0 for i = 1, 100 do n = n + redis.call('EXISTS', 'k' .. i) end `
		conn := e2e.DialNode(t, startPlainShards(t, 4), 0)
		for _, x := range []struct{ script, reply, size string }{
			{`redis.call('FLUSHALL') ` + count, ":0\r\n", ":0\r\n"},
			{`redis.call('FLUSHDB') redis.call('MSET', KEYS[1], 1, 'k1', 1) ` + count, ":1\r\n", ":2\r\n"},
			{count + `redis.call('SET', KEYS[2], 1) redis.call('FLUSHALL') `, ":100\r\n", ":0\r\n"},
		} {
			e2e.Do(t, conn, "EVAL", `for i = 1, 100 do redis.call('SET', 'k' .. i, i) end`, "0")
			expectRaw(t, conn, x.reply, "EVAL", x.script+"return n", "2", "a", "b")
			expectRaw(t, conn, x.size, "DBSIZE")
		}
	})
}

// The budget applies, and redis.log writes to the log, on every path that a script can take.
func TestScriptBudgetAndLogOnAllPaths(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 1,
			Args: []string{"--quorate-script-steps", "1000000"}})
		e2e.Must(t, c.Divide(t.Context(), 4))
		conn := e2e.DialNode(t, c, 0)
		for i, call := range [][]string{
			{"EVAL_RO", "", "1", "a"},
			{"EVAL_RO", "", "2", "a", "b"},
			{"EVAL", "", "1", "a"},
			{"EVAL", "redis.call('SET', KEYS[1], 1) ", "1", "a"},
			{"EVAL", "redis.call('SET', KEYS[2], 1) ", "2", "a", "b"},
		} {
			call[1] += fmt.Sprintf("redis.log(redis.LOG_WARNING, 'path', %d) for i = 1, 2e6 do end", i)
			r, err := conn.Do(call...)
			if err != nil || !strings.Contains(string(r.Raw), "more steps") {
				t.Errorf("%q: got %q, %v, want the error for steps", call, r.Raw, err)
			}
			e2e.Eventually(t, "the script's message is logged once", func() error {
				log, err := os.ReadFile(c.Node(0).LogPath())
				if n := strings.Count(string(log), fmt.Sprintf(`"path %d"`, i)); err == nil && n != 1 {
					err = fmt.Errorf("%q: %d lines", call, n)
				}
				return err
			})
		}
	})
}

// EVALSHA finds a script that EVAL has cached in a shard that was removed since.
func TestCachedScriptsOutliveTheirShard(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startPlainShards(t, 4)
		conn := e2e.DialNode(t, c, 0)
		source := func(tag string) string { return "return '" + tag + "'" }
		tags := []string{"{a}", "{b}", "{c}", "{d}"} // one in each shard
		for _, tag := range tags {
			e2e.Do(t, conn, "EVAL", source(tag), "1", tag)
		}
		e2e.Must(t, c.Divide(t.Context(), 1))
		e2e.Eventually(t, "the empty shards are removed", func() error {
			r, err := conn.Do("CLUSTER", "STATE")
			if n := strings.Count(string(r.Raw), `"members"`); err == nil && n > 2 { // with the control group
				err = fmt.Errorf("%d groups", n)
			}
			return err
		})
		for _, tag := range tags {
			expectRaw(t, conn, "$3\r\n"+tag+"\r\n", "EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(source(tag)))), "1", tag)
		}
	})
}
