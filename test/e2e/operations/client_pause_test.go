package operations

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// TestPauseKeepsKeys checks that while writes are paused, expired keys are hidden but the server
// deletes nothing. It deletes them after the pause.
func TestPauseKeepsKeys(t *testing.T) {
	c := e2e.StartStandalone(t, "--appendfsync", "no")
	addr := c.Addr(0)
	e2e.Text(t, addr, "CONFIG", "SET", "maxmemory-policy", "allkeys-random")
	// If a key expires before the pause begins, start again with a longer lifetime.
	for ttl := 500; ; ttl *= 2 {
		for i := range 100 {
			e2e.Text(t, addr, "SET", fmt.Sprint("k", i), "v", "PX", fmt.Sprint(ttl))
		}
		e2e.Text(t, addr, "CLIENT", "PAUSE", "100000", "WRITE")
		if left, _ := e2e.Reply(t, addr, "PTTL", "k0").Int(); left > 0 {
			break
		}
		if ttl > 10000 {
			t.Fatalf("a key with a lifetime of %d ms expired before the pause", ttl)
		}
		e2e.Text(t, addr, "CLIENT", "UNPAUSE")
		e2e.Text(t, addr, "FLUSHALL")
	}
	before := e2e.InfoNumber(t, addr, "stats", "expired_keys")
	e2e.Eventually(t, "the keys are past their time", func() error {
		for i := range 100 {
			if r, err := e2e.Ask(addr, "GET", fmt.Sprint("k", i)); err != nil || !r.Null {
				return fmt.Errorf("k%d: %s %v", i, r.Raw, err)
			}
		}
		return nil
	})
	e2e.Text(t, addr, "CONFIG", "SET", "maxmemory", "1")
	if n := e2e.InfoNumber(t, addr, "stats", "expired_keys") - before; n != 0 {
		t.Errorf("%d keys expired in the pause", n)
	}
	if r, err := e2e.Ask(addr, "DBSIZE"); err != nil || string(r.Str) != "100" {
		t.Errorf("DBSIZE in the pause: %s %v", r.Raw, err)
	}
	if n := e2e.InfoNumber(t, addr, "stats", "evicted_keys"); n != 0 {
		t.Errorf("%d keys were evicted in the pause", n)
	}
	e2e.Text(t, addr, "CLIENT", "UNPAUSE")
	e2e.Eventually(t, "the keys are deleted", func() error {
		if r, err := e2e.Ask(addr, "DBSIZE"); err != nil || string(r.Str) != "0" {
			return fmt.Errorf("DBSIZE: %s %v", r.Raw, err)
		}
		return nil
	})
}
