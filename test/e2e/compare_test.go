package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/harness"
)

// TestDamagedMemory: a bit flips in the memory of a replica. INFO and the log say that it was found, and the replica has the right
// value again.
func TestDamagedMemory(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Nodes: 3,
		Args: []string{"--quorate-compare-every", "1", "--enable-debug-command", "yes"}})
	const key = "damaged"
	value := strings.Repeat("value", 20)
	text(t, c.Addr(0), "SET", key, value)
	before := digestOf(t, c.Addr(leaderOf(t, c)))
	haveData(t, before, c.Addrs()...)
	victim := -1
	for i := range c.Len() {
		if role := reply(t, c.Addr(i), "INFO", "quorate"); strings.Contains(string(role.Str), "state=follower") {
			victim = i
		}
	}
	text(t, c.Addr(victim), "DEBUG", "DAMAGE", key)
	field := func(i int, name string) string {
		for l := range strings.Lines(string(reply(t, c.Addr(i), "INFO", "quorate").Str)) {
			if v, ok := strings.CutPrefix(strings.TrimSpace(l), name+":"); ok {
				return v
			}
		}
		return ""
	}
	eventually(t, "the replica is renewed", func() error {
		if got := field(victim, "replicas_renewed"); got != "1" {
			return fmt.Errorf("replicas_renewed is %q", got)
		}
		return nil
	})
	haveData(t, before, c.Addr(victim))
	if log := c.Node(victim).LogTail(200); !strings.Contains(log, "discarding its data and rebuilding it from the other replicas") {
		t.Error("its log says nothing")
	}
}
