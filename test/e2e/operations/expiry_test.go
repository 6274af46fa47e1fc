package operations

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// TestExpiredKeyIsDeletedWhenSeen checks that a read deletes an expired key, as in Redis, even
// without active expiry, but not while writes are paused. A lookup for a blocked client does the
// same.
func TestExpiredKeyIsDeletedWhenSeen(t *testing.T) {
	c := e2e.StartStandalone(t, "--appendfsync", "no", "--enable-debug-command", "yes")
	addr := c.Addr(0)
	expired := func() string {
		for _, line := range strings.Split(e2e.Text(t, addr, "INFO", "stats"), "\r\n") {
			if n, ok := strings.CutPrefix(line, "expired_keys:"); ok {
				return n
			}
		}
		t.Fatal("INFO has no expired_keys")
		return ""
	}
	gone := func(key string) {
		t.Helper()
		e2e.Eventually(t, key+" expires", func() error {
			if r, err := e2e.Ask(addr, "GET", key); err != nil || string(r.Raw) != "$-1\r\n" {
				return fmt.Errorf("%s %v", r.Raw, err)
			}
			return nil
		})
	}
	e2e.Text(t, addr, "DEBUG", "SET-ACTIVE-EXPIRE", "0")
	e2e.Text(t, addr, "SET", "a", "1", "PX", "1")
	gone("a")
	if n := expired(); n != "1" {
		t.Errorf("%s keys expired, want 1", n)
	}

	e2e.Text(t, addr, "SET", "a", "1", "PX", "20")
	e2e.Text(t, addr, "CLIENT", "PAUSE", "100000", "WRITE")
	gone("a")
	if n := expired(); n != "1" {
		t.Errorf("while writes are paused: %s keys expired, want 1", n)
	}
	e2e.Text(t, addr, "CLIENT", "UNPAUSE")
	gone("a")
	if n := expired(); n != "2" {
		t.Errorf("%s keys expired, want 2", n)
	}

	// A client is blocked on k in database 0 when the expired key arrives there.
	done := make(chan string)
	go func() {
		r, err := e2e.Ask(addr, "BLPOP", "k", "0")
		done <- fmt.Sprintf("%s %v", r.Raw, err)
	}()
	e2e.Eventually(t, "somebody waits", func() error {
		if info := e2e.Text(t, addr, "INFO", "clients"); !strings.Contains(info, "blocked_clients:1\r\n") {
			return fmt.Errorf("%s", info)
		}
		return nil
	})
	e2e.Text(t, addr, "EVAL", "redis.call('SELECT', 1) redis.call('RPUSH', 'k', 'x') redis.call('PEXPIRE', 'k', 1)", "0")
	pushed := time.Now()
	e2e.Eventually(t, "the time of k has come", func() error {
		if passed := time.Since(pushed); passed < 5*time.Millisecond {
			return fmt.Errorf("%v have passed", passed)
		}
		return nil
	})
	e2e.Text(t, addr, "SWAPDB", "0", "1")
	e2e.Eventually(t, "k is deleted", func() error {
		if n := expired(); n != "3" {
			return fmt.Errorf("%s keys expired, want 3", n)
		}
		return nil
	})
	select {
	case r := <-done:
		t.Errorf("BLPOP got what had expired: %s", r)
	default:
	}
	e2e.Text(t, addr, "RPUSH", "k", "y")
	if r := <-done; !strings.Contains(r, "\r\ny\r\n") {
		t.Errorf("BLPOP: %q", r)
	}
}
