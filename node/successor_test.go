package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/membership"
)

// TestHeir: the replica of a pair takes over when its primary was stopped in an orderly way, and only then. The primary goes on
// if that didn't happen, and is a replica if it did; there never are two.
func TestHeir(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startAlone(t, 2)
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		c.wait("both serve", func() bool { return !c.nodes[0].Startup.Loading() && !c.nodes[1].Startup.Loading() })
		write := func(i int, value string) {
			t.Helper()
			c.wait("a write of "+value, func() bool { got, err := onNode(c.nodes[i], "set", "k", value); return err == nil && got == "+OK" })
		}
		reads := func(i int, value string) {
			t.Helper()
			c.wait("a read of "+value, func() bool {
				got, err := onNode(c.nodes[i], "get", "k")
				return err == nil && strings.HasSuffix(got, "\n"+value)
			})
		}
		together := func() {
			t.Helper()
			c.wait("both are complete", func() bool {
				return c.complete() && len(c.nodes[0].Map().Nodes) == 2 && len(c.nodes[1].Map().Nodes) == 2
			})
		}
		leave := func(i int) {
			t.Helper()
			c.wait("the replica has everything", func() bool { // a busy machine may only just have begun to copy
				g := c.nodes[1-i].Groups()[core.PlainGroup]
				return g != nil && g.Startup.Complete() && membership.LastEntryForTest(&c.nodes[0].Replication) == membership.LastEntryForTest(&c.nodes[1].Replication)
			})
			c.nodes[i].Leadership.HandOver(ctx)
			c.stop(i)
		}
		write(0, "a")
		if err := invite(c.nodes[0], c.nodes[1]); err != nil {
			t.Fatal(err)
		}
		together()

		write(0, "b")
		leave(0)
		if !membership.MayTakeOverForTest(&c.nodes[1].Replication) {
			t.Fatal("the replica may not take over")
		}
		c.start(0)
		write(0, "c")
		if membership.MayTakeOverForTest(&c.nodes[1].Replication) {
			t.Error("the replica may take over beside its primary")
		}
		together()
		c.stop(0) // as a crash
		if err := c.nodes[1].Replication.Lead(ctx); !errors.Is(err, ErrNoPrimary) {
			t.Errorf("the replica takes over after a crash: %v", err)
		}
		c.start(0)
		write(0, "d")
		together()

		leave(0)
		if err := c.nodes[1].Replication.Lead(ctx); err != nil {
			t.Fatal(err)
		}
		reads(1, "d")
		write(1, "e")
		c.start(0)
		reads(0, "e")
		together()
		if n := c.nodes[1].Map().Nodes[c.nodes[0].ID()]; n == nil || !n.Replica {
			t.Errorf("the former primary is %+v", n)
		}

		// Both are stopped, and only the primary is started.
		leave(1)
		c.stop(0)
		c.start(1)
		write(1, "f")
		c.start(0)
		reads(0, "f")
		if membership.MayTakeOverForTest(&c.nodes[0].Replication) {
			t.Error("the replica may take over after all")
		}
	})
}
