package plain

import (
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/simulation"
)

// TestRemovedNodeDisconnectsListeners checks that a subscriber does not wait forever at a node that
// gets no more messages.
func TestRemovedNodeDisconnectsListeners(t *testing.T) {
	t.Parallel()
	simulation.Run(t, func(t *testing.T) {
		c := e2e.StartPlainNodes(t)
		primary := e2e.LeaderOf(t, c)
		removed := (primary + 1) % c.Len()
		conn := e2e.DialNode(t, c, removed)
		e2e.Do(t, conn, "SUBSCRIBE", "news")
		id := e2e.InfoField(e2e.Text(t, c.Addr(removed), "INFO", "quorate"), "node_id")
		e2e.AwaitText(t, c.Addr(primary), "CLUSTER", "FORGET", id)
		if r, err := conn.Receive(); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the subscriber gets %q, %v", r.Raw, err)
		}
	})
}
