package membership

import (
	"testing"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
)

// TestUpstreamOfRemovedNode covers a node that learns of its removal before its map has a shard.
func TestUpstreamOfRemovedNode(t *testing.T) {
	t.Parallel()
	m := testMap(t, 2, 1, rules.Newest)
	delete(m.Groups, core.PlainGroup)
	n, _ := testCore(t, plainMode, m)
	n.EnterRemoved(n.ID())
	if u, ok := (&Replication{n: n}).Upstream(); ok {
		t.Errorf("got the primary %v, want none", u.Primary)
	}
}
