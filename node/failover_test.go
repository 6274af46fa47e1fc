package node

import (
	"context"
	"errors"
	"testing"
	"time"
)

// TestFailoverIsNotRepeated checks that a node that is slow to learn of its successful transfer
// does not undo a later one.
func TestFailoverIsNotRepeated(t *testing.T) {
	t.Parallel()
	c := startClusterWith(t, 3, func(_ int, o *Options) {
		o.Plain, o.InitialGroups, o.Timeout = true, 1, time.Second
	})
	c.wait("the cluster is complete", c.complete)
	slow, first, second := c.nodes[0], c.nodes[1], c.nodes[2]
	leads := func(n *Node) bool { return n.Forwarder.Group().Here() != nil }
	moveTo := func(n *Node, try func(context.Context) error) {
		t.Helper()
		c.wait("the transfer", func() bool { return leads(n) || try(t.Context()) == nil && leads(n) })
	}
	moveTo(second, second.Leadership.transfer(second.ID()))

	try := slow.Leadership.transfer(first.ID())
	moveTo(first, try)
	moveTo(second, second.Leadership.transfer(second.ID()))
	c.wait("the slow node finishes", func() bool {
		err := try(t.Context())
		if errors.Is(err, errTaking) {
			t.Fatal("the first transfer was repeated")
		}
		return err == nil
	})
}
