package sim

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestResignedPrimaryGivesExactReply slows down a primary's uplink during a large write, so that it resigns.
// It is never cut off, and so learns the outcome from its successor.
func TestResignedPrimaryGivesExactReply(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPlain(t)
		defer c.close()
		c.timed()
		c.wait("all nodes are ready", time.Minute, func() bool { return c.served() && c.complete() })
		primary := c.ledBy()
		for _, m := range c.members {
			c.net.SetBandwidth(c.members[primary].name, m.name, 60_000)
		}
		if got := <-c.later(primary, "APPEND k "+strings.Repeat("x", 400_000)); got != ":400000\r\n" {
			t.Errorf("the reply is %q", got)
		}
		if c.ledBy() == primary {
			t.Error("the primary has not resigned")
		}
	})
}

// TestPrimaryBehindFirewallResigns blocks the connections to a primary. Its own still work, so it commits.
func TestPrimaryBehindFirewallResigns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPlain(t)
		defer c.close()
		c.timed()
		c.wait("all nodes are ready", time.Minute, func() bool { return c.served() && c.complete() })
		primary := c.ledBy()
		for blocked := 1; blocked < 3; blocked++ {
			at := (primary + blocked) % 3
			c.net.Firewall(c.members[at].name, c.members[primary].name, true)
			c.net.Reset(c.members[at].name, c.members[primary].name)
			time.Sleep(15 * time.Second)
			if stays := c.ledBy() == primary; stays != (blocked == 1) {
				t.Fatalf("%d nodes cannot reach the primary, and it stays: %t", blocked, stays)
			}
		}
		for at := range 3 {
			if got := <-c.later(at, "SET k v"); got != "+OK\r\n" && at != primary {
				t.Errorf("node %d replies %q", at, got)
			}
		}
	})
}
