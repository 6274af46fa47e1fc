package plain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// TestRepeatedReadsCountOnce pipelines misses beside large values, whose reads run again when their
// size is known.
func TestRepeatedReadsCountOnce(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartStandalone(t)
		e2e.Must(t, c.Divide(t.Context(), 4))
		addr := c.Addr(0)
		e2e.Text(t, addr, "SET", "string", strings.Repeat("v", 2<<20))
		e2e.Text(t, addr, "EVAL", "for i = 1, 30000 do redis.call('HSET', KEYS[1], i, string.rep('v', 100)) end", "1", "hash")
		for _, large := range [][]string{{"GET", "string"}, {"HGETALL", "hash"}} {
			e2e.Text(t, addr, "CONFIG", "RESETSTAT")
			conn := e2e.Dial(t, addr, e2e.ReplyTimeout)
			for i := range 20 {
				if i%10 == 5 {
					conn.Send(large...)
				} else {
					conn.Send("GET", fmt.Sprint("missing", i))
				}
			}
			e2e.Must(t, conn.Flush())
			for range 20 {
				e2e.Must(t, e2e.ErrorOf(conn.Receive()))
			}
			_, counts, _ := strings.Cut(e2e.Text(t, addr, "INFO", "stats"), "keyspace_hits:")
			if !strings.HasPrefix(counts, "2\r\nkeyspace_misses:18\r\n") {
				t.Errorf("%s: want 2 hits and 18 misses, got %.25q", large[0], counts)
			}
		}

		e2e.Text(t, addr, "CONFIG", "RESETSTAT")
		e2e.Reply(t, addr, "MGET", "a", "b", "string", "c", "d")
		if info := e2e.Text(t, addr, "INFO", "stats"); !strings.Contains(info, "keyspace_hits:1\r\nkeyspace_misses:4\r\n") {
			t.Errorf("a cross-shard MGET: want 1 hit and 4 misses in\n%s", info)
		}
	})
}
