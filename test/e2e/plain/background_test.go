package plain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestDeletedKeysReturnMemory deletes nine keys in ten, and then sends no more writes.
func TestDeletedKeysReturnMemory(t *testing.T) {
	c := harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true})
	e2e.Text(t, c.Addr(0), "EVAL", "for i = 1, 30000 do redis.call('SET', i, ARGV[1] .. i) end return 1", "0", strings.Repeat("x", 1000))
	e2e.Text(t, c.Addr(0), "EVAL", "for i = 1, 30000 do if i % 10 > 0 then redis.call('DEL', i) end end return 1", "0")
	for _, addr := range c.Addrs() {
		e2e.Eventually(t, "the slabs are compacted", func() error {
			reply, err := e2e.Ask(addr, "MEMORY", "STATS")
			stats := map[string]int64{}
			for i := 0; i+1 < len(reply.Elems); i += 2 {
				stats[string(reply.Elems[i].Str)], _ = reply.Elems[i+1].Int()
			}
			if stats["keys.count"] != 3000 || stats["resident.slabs.used"]+stats["resident.slabs.holes"] > 5<<20 || stats["resident.heap.dictionaries"] == 0 {
				return fmt.Errorf("%v, %v", stats, err)
			}
			return nil
		})
		if got := e2e.Text(t, addr, "GETRANGE", "12340", "999", "-1"); got != "x12340" {
			t.Errorf("a value now ends with %q", got)
		}
	}
}
