package operations

import (
	"context"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestTools runs the Redis command-line tools against a cluster and a single node, and checks their
// output for errors.
func TestTools(t *testing.T) {
	cli := e2e.Tool(t, "redis-cli")
	bench := e2e.Tool(t, "redis-benchmark")
	t.Parallel()
	cluster, plain := e2e.StartLoopbackCluster(t), e2e.StartStandalone(t)
	e2e.Shards(t, cluster) // Leadership is now stable.
	cp, pp := e2e.Port(cluster, 0), e2e.Port(plain, 0)
	tests := "set,get,incr,lpush,rpush,lpop,rpop,sadd,hset,spop,zadd,zpopmin,lrange,mset"
	n := strconv.Itoa(e2e.Scaled(500, 200))
	for _, c := range []struct {
		name, stdin string
		args        []string
		want        []string // all of these in the output
	}{
		{"benchmark of a cluster", "", []string{bench, "--cluster", "-p", cp, "-t", tests, "-n", n, "-q"},
			[]string{"SET: ", "SPOP: ", "ZPOPMIN: ", "LRANGE_600", "MSET (10 keys): "}},
		{"benchmark of one node", "", []string{bench, "-p", pp, "-t", tests + ",ping", "-n", n, "-q"},
			[]string{"PING_MBULK: ", "SET: ", "SPOP: ", "ZPOPMIN: ", "LRANGE_600", "MSET (10 keys): "}},
		{"bigkeys", "", []string{cli, "-p", pp, "--bigkeys"}, []string{"Sampled 4 keys", "Biggest   list found '\"mylist\"'"}},
		{"bigkeys of a cluster node", "", []string{cli, "-p", cp, "--bigkeys"}, []string{"keys in the keyspace!"}},
		{"scan", "", []string{cli, "-p", pp, "--scan"}, []string{"mylist\n", "myhash\n"}},
		{"scan with a pattern", "", []string{cli, "-p", pp, "--scan", "--pattern", "myl*"}, []string{"mylist\n"}},
		{"check", "", []string{cli, "--cluster", "check", cluster.Addr(0)},
			[]string{"All nodes agree about slots configuration", "All 16384 slots covered"}},
		{"info", "", []string{cli, "--cluster", "info", cluster.Addr(1)}, []string{"keys in 3 masters"}},
		{"call", "", []string{cli, "--cluster", "call", cluster.Addr(2), "dbsize"},
			[]string{cluster.Addr(0) + ": ", cluster.Addr(1) + ": ", cluster.Addr(2) + ": "}},
		{"pipe", "*3\r\n$3\r\nSET\r\n$5\r\npiped\r\n$1\r\n1\r\n*2\r\n$4\r\nINCR\r\n$5\r\npiped\r\nGET piped\r\n", []string{cli, "-p", pp, "--pipe"},
			[]string{"errors: 0, replies: 3"}},
		{"samples of the latency", "", []string{cli, "-p", pp, "--latency", "--raw", "-i", "1"}, []string{"\n"}},
		{"a command in the interactive loop", "get piped\ninfo server\n", []string{cli, "-p", pp}, []string{"2\n", "redis_version:"}},
	} {
		out, err := e2e.RunTool(c.stdin, c.args[0], c.args[1:]...)
		if err != nil {
			t.Errorf("%s: %v\n%.2000s", c.name, err, out)
		}
		for _, w := range c.want {
			if !strings.Contains(out, w) {
				t.Errorf("%s: no %q in\n%.2000s", c.name, w, out)
			}
		}
		for _, bad := range []string{"ERR", "rror:", "rror from server", "Could not", "unknown", "[WARNING]"} {
			if strings.Contains(out, bad) {
				t.Errorf("%s: %q in\n%.2000s", c.name, bad, out)
			}
		}
	}
	toolsOnTerminal(t, plain)
}

// toolsOnTerminal tests behaviour that needs a terminal: prompts with hints from COMMAND DOCS, and
// unbuffered output.
func toolsOnTerminal(t *testing.T, c *harness.Cluster) {
	script := e2e.Tool(t, "script")
	// The size keeps redis-cli from asking the terminal, which can't answer here.
	on := func(stdin, command string, want ...string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(context.Background(), e2e.Timeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, script, "-qec", "stty cols 100 rows 30; "+command, "/dev/null")
		in, err := cmd.StdinPipe()
		e2e.Must(t, err)
		var out e2e.Output
		cmd.Stdout, cmd.Stderr = &out, &out
		e2e.Must(t, cmd.Start())
		for _, w := range want {
			e2e.Eventually(t, w, func() error { return out.Has(w) })
			_, _ = in.Write([]byte(stdin)) // it may have ended
			stdin = ""
		}
		// These programs run until Ctrl-C. Killing "script" would leave them running.
		_, _ = in.Write([]byte{3})
		_ = cmd.Wait()
		if s := out.String(); strings.Contains(s, "ERR") || strings.Contains(s, "rror") {
			t.Errorf("%s:\n%.2000s", command, s)
		}
	}
	cli := "redis-cli -p " + e2e.Port(c, 0)
	on("", cli+" --stat -i 1", "requests", "(+")
	on("", cli+" --latency", "samples)")
	on("SET ", cli, "> ", "[NX|XX") // the hint shows that COMMAND DOCS was understood
}
