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
