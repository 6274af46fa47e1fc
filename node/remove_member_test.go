package node

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"
)

// TestDismiss has a witness leave for good while the replica is away, and then the replica be removed. The node that is left
// serves all along, and the replica belongs to it anew when it is back.
func TestDismiss(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startWitnessed(t, 0)
		ctx, cancel := context.WithTimeout(t.Context(), 60*time.Second)
		defer cancel()
		write := func(value string) {
			t.Helper()
			c.wait("a write of "+value, func() bool { r, err := plain(c.nodes[0], "SET", "k", value); return err == nil && r == "+OK\r\n" })
		}
		write("three")
		away, witness := c.nodes[1].ID(), c.nodes[2].ID()
		for _, id := range []string{away, witness} {
			if err := c.nodes[0].Removal.RemoveMember(ctx, id); !errors.Is(err, ErrNodeThere) {
				t.Errorf("a node that lives is removed: %v", err)
			}
		}
		c.stop(1)
		if err := c.nodes[2].Removal.RemoveMember(ctx, witness); err != nil {
			t.Fatal(err)
		}
		c.stop(2)
		write("two")
		c.wait("the replica counts as gone", func() bool { n := c.nodes[0].Map().Nodes[away]; return n != nil && n.Failed })
		if err := c.nodes[0].Removal.RemoveMember(ctx, away); err != nil {
			t.Fatal(err)
		}
		write("one")
		if ids := c.nodes[0].Map().NodeIDs(); !slices.Equal(ids, []string{c.nodes[0].ID()}) {
			t.Errorf("the map has %v", ids)
		}
		c.start(1)
		c.wait("the replica is back as another node", func() bool {
			r, err := plain(c.nodes[1], "GET", "k")
			return c.nodes[1].ID() != away && err == nil && r == "$3\r\none\r\n" && c.nodes[0].Placement.Redundancy().Complete && len(c.nodes[0].Map().Nodes) == 2
		})
	})
}
