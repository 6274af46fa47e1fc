package plain

import (
	"fmt"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// TestReshardingNearMaxmemory splits and merges shards with only a tenth of maxmemory free.
// Small and large values alternate in each slot, which a sample can miss.
func TestReshardingNearMaxmemory(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartStandalone(t)
		conn := e2e.Dial(t, c.Addr(0), e2e.Timeout)
		e2e.Do(t, conn, "EVAL", `for tag = 1, 200 do for i = 0, 79 do
		redis.call('SETRANGE', '{' .. tag .. '}' .. i, i % 2 * 2000, 'v')
	end end return 1`, "0")
		used := e2e.InfoNumber(t, c.Addr(0), "memory", "used_memory")
		e2e.Do(t, conn, "CONFIG", "SET", "maxmemory", fmt.Sprint(used*10/9))
		for _, shards := range []int{3, 2} {
			if err := c.Divide(t.Context(), shards); err != nil {
				t.Fatalf("%d shards: %v", shards, err)
			}
		}
	})
}
