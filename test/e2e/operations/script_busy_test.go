package operations

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
)

// TestBusyScript checks that a long-running script that has not written causes BUSY replies, can be
// killed, and leaves nothing in the log. A concurrent transaction is never partly executed.
func TestBusyScript(t *testing.T) {
	t.Run("one server", func(t *testing.T) {
		busyScript(t, e2e.StartStandalone(t, "--appendfsync", "no", "--lua-time-limit", "10").Addr(0), []string{"SHUTDOWN"})
	})
	t.Run("one of several that doesn't lead", func(t *testing.T) {
		c := e2e.StartPlainNodes(t)
		leader := e2e.LeaderOf(t, c)
		for _, addr := range c.Addrs() {
			e2e.Text(t, addr, "CONFIG", "SET", "lua-time-limit", "10")
		}
		// SHUTDOWN would stop a node that is not running the script.
		busyScript(t, c.Addr((leader+1)%c.Len()))
	})
}

// busyScript runs endless scripts on a server. refused lists additional commands that must be
// refused meanwhile.
func busyScript(t *testing.T, addr string, refused ...[]string) {
	e2e.Text(t, addr, "SET", "x", "1")
	e2e.Text(t, addr, "FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() while true do end end)")
	for _, test := range []struct {
		run          []string
		right, wrong string
	}{
		{[]string{"EVAL", "while true do end", "0"}, "SCRIPT", "FUNCTION"},
		{[]string{"FCALL", "f", "0"}, "FUNCTION", "SCRIPT"},
	} {
		done := make(chan string)
		go func() {
			r, err := e2e.Ask(addr, test.run...)
			done <- fmt.Sprintf("%s (%v)", r.Str, err)
		}()
		busy := "BUSY Redis is busy running a script. You can only call " + test.right + " KILL or SHUTDOWN NOSAVE."
		e2e.Eventually(t, "others get BUSY", func() error {
			if r, err := e2e.Ask(addr, "PING"); string(r.Str) != busy {
				return fmt.Errorf("PING: %s %v", r.Raw, err)
			}
			return nil
		})
		for _, words := range append([][]string{{"GET", "x"}, {"SET", "x", "2"}, {test.wrong, "KILL"}}, refused...) {
			if r, err := e2e.Ask(addr, words...); string(r.Str) != busy {
				t.Errorf("%q: %s %v", words, r.Raw, err)
			}
		}
		e2e.Text(t, addr, "MULTI")
		if r, err := e2e.Ask(addr, test.right, "KILL"); err != nil || string(r.Str) != "OK" {
			t.Errorf("%s KILL: %s %v", test.right, r.Raw, err)
		}
		if got := <-done; !strings.HasPrefix(got, "ERR Script killed by user with SCRIPT KILL... script: ") {
			t.Errorf("%q: %s", test.run, got)
		}
		if r, err := e2e.Ask(addr, "GET", "x"); err != nil || string(r.Str) != "1" {
			t.Errorf("GET: %s %v", r.Raw, err)
		}
		if r, err := e2e.Ask(addr, test.right, "KILL"); !strings.HasPrefix(string(r.Str), "NOTBUSY") {
			t.Errorf("%s KILL without one: %s %v", test.right, r.Raw, err)
		}
	}
}

// TestStopWithScript checks that an endless script does not prevent shutdown.
func TestStopWithScript(t *testing.T) {
	c := e2e.StartStandalone(t, "--appendfsync", "no", "--lua-time-limit", "10")
	addr := c.Addr(0)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if r, err := e2e.Ask(addr, "EVAL", "while true do end", "0"); err == nil {
			t.Errorf("the script ended: %s", r.Raw)
		}
	}()
	e2e.Eventually(t, "the script runs", func() error {
		if r, err := e2e.Ask(addr, "PING"); !strings.HasPrefix(string(r.Str), "BUSY") {
			return fmt.Errorf("PING: %s %v", r.Raw, err)
		}
		return nil
	})
	exited := c.Node(0).Exited() // Otherwise the harness reports the exit as a crash.
	if _, err := e2e.Ask(addr, "SHUTDOWN", "NOSAVE"); err == nil {
		t.Error("SHUTDOWN NOSAVE was answered")
	}
	<-done
	select {
	case <-exited:
	case <-time.After(e2e.Timeout):
		t.Fatal("the node runs after SHUTDOWN")
	}
	if code := c.Node(0).ExitCode(); code != 0 {
		t.Errorf("exit status %d", code)
	}
}

// TestScriptSleeps checks that DEBUG SLEEP in a script delays only that script's reply.
func TestScriptSleeps(t *testing.T) {
	c := e2e.StartStandalone(t, "--appendfsync", "no")
	addr := c.Addr(0)
	e2e.Text(t, addr, "DEBUG", "SET-DISABLE-DENY-SCRIPTS", "1")
	const script = "redis.call('SET', KEYS[1], 'v', 'PX', '1') redis.call('DEBUG', 'SLEEP', '0.3') return redis.call('EXISTS', KEYS[1])"
	start := time.Now()
	done := make(chan string)
	go func() {
		r, err := e2e.Ask(addr, "EVAL", script, "1", "k")
		done <- fmt.Sprintf("%s%v", r.Raw, err)
	}()
	e2e.Text(t, addr, "PING")
	if got := <-done; got != ":1\r\n<nil>" {
		t.Errorf("EVAL: %q", got)
	}
	if took := time.Since(start); took < 300*time.Millisecond {
		t.Errorf("the script was answered after %v", took)
	}
	if n, err := e2e.Ask(addr, "EXISTS", "k"); err != nil || string(n.Raw) != ":0\r\n" {
		t.Errorf("EXISTS: %s %v", n.Raw, err)
	}
}
