package cluster

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// TestLoadedScriptsSurviveLeader checks that scripts and functions survive a failover. They are
// loaded per node, as in Redis, and stored in the shards that the node leads. A node that takes
// over has them, and later commands to it reach both of its shards.
func TestLoadedScriptsSurviveLeader(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartCluster(t)
		var sha string
		var keys [3]string
		own := e2e.Shards(t, c) // Leadership is now stable.
		for node := range 3 {
			sha = e2e.Text(t, c.Addr(node), "SCRIPT", "LOAD", "return redis.call('incr', KEYS[1])")
			e2e.Text(t, c.Addr(node), "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function(keys) return redis.call('incr', keys[1]) end)")
			keys[node] = own[node].Key("k", 0)
			runLoaded(t, c.Addr(node), sha, keys[node], 1)
		}
		e2e.Must(t, c.Kill(2))
		var heir string
		e2e.Eventually(t, "another node leads the third group", func() error {
			runs, err := e2e.Leaders(c.Addr(0))
			if err != nil {
				return err
			}
			slot := int(hashslot.Of([]byte(keys[2])))
			for run, addr := range runs {
				if run[0] <= slot && slot <= run[1] {
					heir = addr
				}
			}
			if heir == c.Addr(2) {
				return fmt.Errorf("%s is said to lead", heir)
			}
			_, err = e2e.Ask(heir, "GET", keys[2])
			return err
		})
		runLoaded(t, heir, sha, keys[2], 3)

		e2e.Text(t, heir, "SCRIPT", "FLUSH")
		e2e.Text(t, heir, "FUNCTION", "FLUSH")
		for _, key := range []string{keys[2], keys[indexOf(t, c, heir)]} {
			if r, err := e2e.Ask(heir, "EVALSHA", sha, "1", key); err == nil {
				t.Errorf("EVALSHA of %s after SCRIPT FLUSH: %s", key, r.Raw)
			}
			if r, err := e2e.Ask(heir, "FCALL", "f", "1", key); err == nil {
				t.Errorf("FCALL of %s after FUNCTION FLUSH: %s", key, r.Raw)
			}
		}
		e2e.Text(t, heir, "SCRIPT", "LOAD", "return redis.call('incr', KEYS[1])")
		for _, key := range []string{keys[2], keys[indexOf(t, c, heir)]} {
			if r, err := e2e.Ask(heir, "EVALSHA", sha, "1", key); err != nil {
				t.Errorf("EVALSHA of %s after SCRIPT LOAD: %s %v", key, r.Raw, err)
			}
		}
	})
}

// runLoaded runs the script and the function, which increment a counter.
func runLoaded(t *testing.T, addr, sha, key string, want int64) {
	t.Helper()
	for i, line := range [][]string{{"EVALSHA", sha, "1", key}, {"FCALL", "f", "1", key}} {
		r := e2e.Reply(t, addr, line...)
		if n, _ := r.Int(); n != want+int64(i) {
			t.Errorf("%q: %s, want %d", line, r.Raw, want+int64(i))
		}
	}
	if r := e2e.Reply(t, addr, "SCRIPT", "EXISTS", sha); string(r.Raw) != "*1\r\n:1\r\n" {
		t.Errorf("SCRIPT EXISTS: %s", r.Raw)
	}
}

func indexOf(t *testing.T, c *harness.Cluster, addr string) int {
	t.Helper()
	i := c.Index(addr)
	if i < 0 {
		t.Fatalf("no node at %s", addr)
	}
	return i
}
