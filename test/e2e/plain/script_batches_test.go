package plain

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestPipelinedScripts covers what sessions add to a batch of scripts: permissions, databases and
// the answers to PUBSUB.
func TestPipelinedScripts(t *testing.T) {
	const add = `redis.call('SET', ARGV[1] .. (redis.call('GET', 'a') or 0), 'x') return redis.call('INCR', 'a')`
	eval := func(script, prefix string) []string { return []string{"EVAL", script, "2", "a", "b", prefix} }
	steps := []struct {
		args []string
		want string // prefix of the reply
	}{
		{eval(add, "job:"), ":1\r"},
		{eval(add, "secret:"), "-"},
		{eval(add, "job:"), ":2\r"},
		{eval(`redis.call('PUBSUB', 'NUMPAT') `+add, "job:"), ":3\r"},
		{eval(add, "job:"), ":4\r"},
		{eval(`redis.call('INCR', 'a') error('failed')`, ""), "-"},
		{eval(add, "job:"), ":6\r"},
		{[]string{"DBSIZE"}, ":6\r"},
		{[]string{"SELECT", "1"}, "+OK"},
		{eval(add, "job:"), ":1\r"},
		{eval(add, "job:"), ":2\r"},
	}
	onPlainTopologies(t, func(t *testing.T, c *harness.Cluster, node, _ int) {
		conn := e2e.DialNode(t, c, node)
		expectRaw(t, conn, "+OK\r\n", "ACL", "SETUSER", "producer", "on", ">password", "+@all", "~a", "~b", "~job:*")
		expectRaw(t, conn, "+OK\r\n", "AUTH", "producer", "password")
		for _, step := range steps {
			conn.Send(step.args...)
		}
		e2e.Must(t, conn.Flush())
		for i, step := range steps {
			reply, err := conn.Receive()
			e2e.Must(t, err)
			if !strings.HasPrefix(string(reply.Raw), step.want) {
				t.Errorf("command %d: got %q, want %q", i, reply.Raw, step.want)
			}
		}
	})
}
