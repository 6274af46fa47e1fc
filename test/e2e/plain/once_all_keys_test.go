package plain

import (
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// TestOnceWithCommandsForAllShards checks that such a transaction covers all keys or is refused.
func TestOnceWithCommandsForAllShards(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := startPlainShards(t, 1)
		conn := e2e.DialNode(t, c, (e2e.LeaderOf(t, c)+1)%3)
		once := func(id, line, want, keysLeft string) {
			t.Helper()
			e2e.Do(t, conn, "MSET", "a", "0", "b", "0", "c", "0", "d", "0")
			for _, step := range []string{"ONCE " + id + " MULTI", line, "INCR a"} {
				e2e.Do(t, conn, strings.Fields(step)...)
			}
			if r, err := conn.Do("EXEC"); err != nil || !strings.HasPrefix(string(r.Raw), want) {
				t.Errorf("%s: got %q, %v, want %q", line, r.Raw, err, want)
			}
			expectRaw(t, conn, ":"+keysLeft+"\r\n", "DBSIZE")
		}
		once("1", "DBSIZE", "*2\r\n:4\r\n:1", "4")
		once("2", "FLUSHALL", "*2\r\n+OK\r\n:1", "1")

		e2e.Must(t, c.Divide(t.Context(), 4))
		for _, line := range []string{
			"DBSIZE", "KEYS *", "SCAN 0", "RANDOMKEY", "FLUSHALL", "FLUSHDB", "SWAPDB 0 1", "FUNCTION FLUSH", "SCRIPT FLUSH",
		} {
			once("3", line, "-ERR ONCE cannot run", "4")
			expectRaw(t, conn, "$1\r\n0\r\n", "GET", "a")
		}
		once("3", "SCRIPT LOAD return", "*2\r\n$40", "4")
		once("4", "EVAL return(redis.call('dbsize')) 1 a", "*2\r\n:4\r\n:1", "4")
		once("5", "EVAL return(redis.call('flushall')) 1 a", "*2\r\n+OK\r\n:1", "1")
	})
}
