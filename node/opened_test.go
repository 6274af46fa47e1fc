package node

import (
	"context"
	"testing"
)

// TestOpenedAtTheEnd: a node that has opened its files says so when it is asked to stop at the same moment: clients
// may have written, and the RDB file is to have that.
func TestOpenedAtTheEnd(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	n := newNode(Options{})
	if opened, _ := n.Opened(ctx); opened {
		t.Fatal("opened before it was")
	}
	n.Startup.FinishOpening(nil)
	for range 100 {
		if opened, err := n.Opened(ctx); !opened || err != nil {
			t.Fatalf("opened %v, error %v", opened, err)
		}
	}
}
