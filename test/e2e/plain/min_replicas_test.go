package plain

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// TestMinReplicas checks that writes are refused exactly while fewer replicas respond than
// min-replicas-to-write requires.
func TestMinReplicas(t *testing.T) {
	t.Parallel()
	c := e2e.StartCluster(t)
	h := e2e.Shards(t, c)[0]
	addr, key := c.Addr(0), h.Key("k", 0)
	set := func() string {
		r, err := e2e.AskWithRetry(addr, "SET", key, "v")
		if err != nil {
			return err.Error()
		}
		return string(r.Str)
	}
	const few = "SET: NOREPLICAS Not enough good replicas to write."
	e2e.Text(t, addr, "CONFIG", "SET", "min-replicas-to-write", "2")
	if got := set(); got != "OK" {
		t.Errorf("both others answer, and SET replies %q", got)
	}
	if n := e2e.InfoNumber(t, addr, "replication", "min_slaves_good_slaves"); n != 2 {
		t.Errorf("INFO counts %d", n)
	}
	e2e.Text(t, addr, "CONFIG", "SET", "min-replicas-to-write", "3")
	if got := set(); got != few {
		t.Errorf("there are only two others, and SET replies %q", got)
	}
	if r, err := e2e.AskWithRetry(addr, "GET", key); err != nil || string(r.Str) != "v" {
		t.Errorf("GET: %s %v", r.Raw, err)
	}
	// A read-only script may run, unless its flags allow writes.
	for script, want := range map[string]string{
		"return redis.call('get',KEYS[1])":                        "v",
		"#!lua flags=no-writes\nreturn redis.call('get',KEYS[1])": "v",
		"#!lua\nreturn redis.call('get',KEYS[1])":                 "EVAL: NOREPLICAS Not enough good replicas to write.",
	} {
		r, err := e2e.AskWithRetry(addr, "EVAL", script, "1", key)
		if got := string(r.Str); err == nil && got != want || err != nil && err.Error() != want {
			t.Errorf("%q: %q %v, want %s", script, got, err, want)
		}
	}
	e2e.Text(t, addr, "CONFIG", "SET", "min-replicas-to-write", "2", "min-replicas-max-lag", "1")
	e2e.Pause(t, c, 2)
	e2e.Eventually(t, "a paused replica is missed", func() error {
		if got := set(); got != few {
			return fmt.Errorf("SET replies %q", got)
		}
		return nil
	})
	e2e.Resume(t, c, 2)
	e2e.Eventually(t, "it is back", func() error {
		if got := set(); got != "OK" {
			return fmt.Errorf("SET replies %q", got)
		}
		return nil
	})
}
