package plain

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// fenceSteps are commands and the beginnings of their replies. TOKEN stands for the token of lease a.
// With four shards, the keys a, b, c and d are in different ones.
var fenceSteps = [][2]string{
	{"LEASE ACQUIRE a other 1000 WAIT 1", "$-1"},
	{"FENCE a TOKEN INCR b", ":1"},
	{"FENCE a 1 INCR b", "-LEASELOST"},
	{"FENCE a TOKEN GET b", "$1\r\n1"},
	{"FENCE a TOKEN EVAL return(redis.call('incr','b')+redis.call('incr','d')) 0", ":3"},
	{"FENCE a TOKEN ZUNIONSTORE c 3 d", "-ERR syntax error"},
	{"FENCE a TOKEN EXEC", "-ERR FENCE accepts only"},
	{"ONCE id LEASE RELEASE a TOKEN", "-ERR ONCE does not accept LEASE"},
	{"SWAPDB 0 1", "-ERR SWAPDB is not allowed while leases, captures or indexes exist"},

	{"ONCE id FENCE a TOKEN MULTI", "+OK"}, {"INCR b", "+QUEUED"}, {"INCR c", "+QUEUED"}, {"EXEC", "*2\r\n:3\r\n:1"},
	{"ONCE id FENCE a 1 MULTI", "+OK"}, {"INCR b", "+QUEUED"}, {"INCR c", "+QUEUED"}, {"EXEC", "*2\r\n:3\r\n:1"},
	{"FENCE a 1 MULTI", "+OK"}, {"INCR b", "+QUEUED"}, {"EXEC", "-LEASELOST"},
	{"FENCE a TOKEN MULTI", "+OK"}, {"EXEC", "*0"},
	{"FENCE a TOKEN MULTI", "+OK"}, {"INCR b", "+QUEUED"}, {"PING", "+QUEUED"}, {"EXEC", "-ERR FENCE accepts only"},
	{"FENCE a TOKEN ATTACH MULTI", "+OK"}, {"SET {a}k v", "+QUEUED"}, {"EXEC", "*1\r\n+OK"},
	{"MULTI", "+OK"}, {"GET b", "+QUEUED"}, {"LEASE INFO a", "+QUEUED"}, {"EXEC", "*2\r\n$1\r\n3\r\n*10"},
	{"MULTI", "+OK"}, {"LEASE RENEW a TOKEN", "-ERR Command not allowed"}, {"EXEC", "-EXECABORT"},

	// The commands behind a refused fence must not run without it.
	{"FENCE a MULTI", "-ERR wrong number"}, {"INCR b", "+QUEUED"}, {"EXEC", "-EXECABORT"},
	{"FENCE a TOKEN ATACH MULTI", "-ERR unknown command"}, {"INCR b", "+QUEUED"}, {"EXEC", "-EXECABORT"},
	{"FENCE a TOKEN ONCE id MULTI", "-ERR FENCE cannot contain"}, {"INCR b", "+QUEUED"}, {"EXEC", "-EXECABORT"},
	{"FENCE a TOKEN MULTI x", "-ERR wrong number"}, {"INCR b", "+QUEUED"}, {"EXEC", "-EXECABORT"},
	{"ONCE id FENCE a MULTI", "-ERR wrong number"}, {"INCR b", "+QUEUED"}, {"EXEC", "-EXECABORT"},
	{"WATCH b", "+OK"}, {"FENCE a TOKEN MULTI", "-ERR FENCE with WATCH"}, {"INCR b", "+QUEUED"}, {"EXEC", "-EXECABORT"},

	{"ACL SETUSER worker on >password +@all -decr %R~a ~b %R~c", "+OK"},
	{"ACL DRYRUN worker FENCE a TOKEN GET c", "+OK"},
	{"ACL DRYRUN worker ONCE id FENCE a TOKEN DECR b", "$54\r\nThis user has no permissions to run the 'decr'"},
	{"AUTH worker password", "+OK"},
	{"FENCE a TOKEN INCR b", ":4"},
	{"FENCE a TOKEN GET c", "$1\r\n1"},
	{"FENCE a TOKEN INCR c", "-NOPERM"},
	{"FENCE a TOKEN DECR b", "-NOPERM"},
	{"FENCE a TOKEN EVAL return(redis.call('incr','c')) 0", "-ERR The user executing the script"},
	{"ONCE id FENCE a TOKEN EVAL return(redis.call('incr','c')) 0", "-ERR The user executing the script"},
	{"FENCE d TOKEN MULTI", "-NOPERM"}, {"INCR b", "+QUEUED"}, {"EXEC", "-EXECABORT"},
	{"LEASE RENEW a TOKEN", "-NOPERM"},
	{"LEASE RELEASE a TOKEN", "-NOPERM"},
	{"RESET", "+RESET"},

	{"LEASE RELEASE a TOKEN", ":1"},
	{"MGET {a}k b c", "*3\r\n$-1\r\n$1\r\n4\r\n$1\r\n1"},
	{"SWAPDB 0 1", "+OK"},
}

// TestFencedSessions covers what sessions add to leases: transactions, ONCE, permissions and routing.
func TestFencedSessions(t *testing.T) {
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		conn := e2e.DialNode(t, c, node)
		token := strings.Trim(string(e2e.Do(t, conn, "LEASE", "ACQUIRE", "a", "me", "600000").Raw), ":\r\n")
		for _, step := range fenceSteps {
			conn.Send(strings.Fields(strings.ReplaceAll(step[0], "TOKEN", token))...)
		}
		e2e.Must(t, conn.Flush())
		for i, step := range fenceSteps {
			reply, err := conn.Receive()
			e2e.Must(t, err)
			if !strings.HasPrefix(string(reply.Raw), step[1]) {
				t.Errorf("step %d, %s: got %q, want %q", i, step[0], reply.Raw, step[1])
			}
		}
		if info := string(e2e.Do(t, conn, "INFO", "stats").Raw); !strings.Contains(info, "leases_granted:1\r\nquorate_leases_expired:0\r\nquorate_fence_rejections:2\r") {
			t.Errorf("INFO stats:\n%s", info)
		}
	})
}

// TestLogExportOfShards checks that the export skips the control group, leases and attached keys.
func TestLogExportOfShards(t *testing.T) {
	c := e2e.StartStandalone(t)
	e2e.Must(t, c.Divide(t.Context(), 2))
	conn := e2e.DialNode(t, c, 0)
	token := strings.Trim(string(e2e.Do(t, conn, "LEASE", "ACQUIRE", "a", "transient", "600000").Raw), ":\r\n")
	expectRaw(t, conn, "+OK\r\n", "FENCE", "a", token, "ATTACH", "SET", "{a}k", "transient")
	expectRaw(t, conn, "+OK\r\n", "FENCE", "a", token, "SET", "{a}data", "durable")
	e2e.Must(t, c.Kill(0))
	out := t.TempDir()
	e2e.MustRun(t, []string{"log", "export", "--dir", c.Node(0).Dir(), "--out", out, "--uncertain"})
	files, err := filepath.Glob(filepath.Join(out, "*"))
	e2e.Must(t, err)
	var all []byte
	for _, name := range files {
		content, err := os.ReadFile(name)
		e2e.Must(t, err)
		all = append(all, content...)
	}
	if !bytes.Contains(all, []byte("durable")) || bytes.Contains(all, []byte("transient")) {
		t.Errorf("exported %q", all)
	}
}
