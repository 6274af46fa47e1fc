package plain

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/simulation"
)

// TestSessionsSpanFirstSplit divides a single node while commands that it has already routed are
// waiting: behind replies that their client does not read, or for a list.
func TestSessionsSpanFirstSplit(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1, Loopback: true})
		conn, late, blocked := e2e.DialNode(t, c, 0), e2e.DialNode(t, c, 0), e2e.DialNode(t, c, 0)
		const keys, largeReads = 20, 30
		e2e.Pipelined(t, c.Addr(0), keys, func(i int) []string { return []string{"SET", fmt.Sprint("k", i), "v"} })
		expectRaw(t, conn, "+OK\r\n", "SET", "b", strings.Repeat("x", 2<<20))
		for range largeReads {
			late.Send("GET", "b")
		}
		want := []string{fmt.Sprint(keys + 1)}
		late.Send("DBSIZE")
		for i := range keys {
			late.Send("GET", fmt.Sprint("k", i))
			want = append(want, "v")
		}
		blocked.Send("BLPOP", "a", "0")
		e2e.Must(t, late.Flush())
		e2e.Must(t, blocked.Flush())
		if !poll.Holds(t.Context(), e2e.Timeout, func() bool { return e2e.InfoNumber(t, c.Addr(0), "clients", "blocked_clients") == 1 }) {
			t.Fatal("the client does not block")
		}

		e2e.Must(t, c.Divide(t.Context(), 4))
		for i := range largeReads + len(want) {
			if r, err := late.Receive(); err != nil || i >= largeReads && string(r.Str) != want[i-largeReads] {
				t.Fatalf("reply %d is %.60q, %v", i, r.Raw, err)
			}
		}
		expectRaw(t, conn, ":1\r\n", "RPUSH", "a", "job")
		if r, err := blocked.Receive(); err != nil || len(r.Elems) != 2 {
			t.Errorf("BLPOP replies %q, %v", r.Raw, err)
		}
	})
}
