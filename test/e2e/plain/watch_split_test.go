package plain

import (
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// TestWatchAcrossFirstSplit checks that a transaction is aborted, and not refused, if a single node
// gets its second shard after WATCH.
func TestWatchAcrossFirstSplit(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartStandalone(t)
		conn := e2e.DialNode(t, c, 0)
		e2e.Do(t, conn, "WATCH", "a")
		e2e.Must(t, c.Divide(t.Context(), 2))
		for _, want := range []string{"*-1\r\n", "*1\r\n:1\r\n"} {
			e2e.Do(t, conn, "WATCH", "b")
			e2e.Do(t, conn, "MULTI")
			e2e.Do(t, conn, "INCR", "a")
			if r, err := conn.Do("EXEC"); err != nil || string(r.Raw) != want {
				t.Errorf("EXEC replies %q, %v; want %q", r.Raw, err, want)
			}
		}
	})
}
