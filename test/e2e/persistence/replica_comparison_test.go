package persistence

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// TestDamagedMemory flips a bit in a replica's memory. INFO and the log must report the mismatch,
// and the replica must be repaired.
func TestDamagedMemory(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 3,
			Args: []string{"--quorate-compare-every", "1", "--enable-debug-command", "yes"}})
		const key = "damaged"
		value := strings.Repeat("value", 20)
		e2e.Text(t, c.Addr(0), "SET", key, value)
		before := e2e.Digest(t, c.Addr(e2e.LeaderOf(t, c)))
		e2e.AwaitDigest(t, before, c.Addrs()...)
		victim := -1
		for i := range c.Len() {
			if role := e2e.Reply(t, c.Addr(i), "INFO", "quorate"); strings.Contains(string(role.Str), "state=follower") {
				victim = i
			}
		}
		e2e.Text(t, c.Addr(victim), "DEBUG", "DAMAGE", key)
		field := func(i int, name string) string {
			for l := range strings.Lines(string(e2e.Reply(t, c.Addr(i), "INFO", "quorate").Str)) {
				if v, ok := strings.CutPrefix(strings.TrimSpace(l), name+":"); ok {
					return v
				}
			}
			return ""
		}
		e2e.Eventually(t, "the replica is renewed", func() error {
			if got := field(victim, "replicas_renewed"); got != "1" {
				return fmt.Errorf("replicas_renewed is %q", got)
			}
			return nil
		})
		e2e.AwaitDigest(t, before, c.Addr(victim))
		if log := c.Node(victim).LogTail(200); !strings.Contains(log, "discarding its data and rebuilding it from the other replicas") {
			t.Error("its log says nothing")
		}
	})
}
