package forward

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/test/scarce"
)

// TestKeyNamesAddUp covers operations whose listings of keys each fit into memory, but not
// together.
func TestKeyNamesAddUp(t *testing.T) {
	withCluster(t, rules.Newest, func(t *testing.T, c cluster) {
		c[0].send(parse("SET {a}" + strings.Repeat("x", headroom.Asking/64) + " 1"))
		scarce.Memory(t, -1<<30)
		for count, fits := range map[int]bool{2: true, 20: false} {
			for _, line := range []string{"KEYS *;", "SCAN 0;"} {
				reply := c[0].send(parse(strings.Repeat(line, count) + "DBSIZE"))[0]
				if fits && reply[0] != '*' || !fits && reply != "-"+store.ErrNoMemory.Error() {
					t.Errorf("%d times %s: %.100s", count, line, reply)
				}
			}
		}
	})
}
