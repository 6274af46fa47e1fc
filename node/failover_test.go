package node

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/node/internal/placement"
)

// startPlainNodes starts a plain server of three nodes.
func startPlainNodes(t *testing.T) *cluster {
	c := startClusterWith(t, 3, func(_ int, o *Options) {
		o.Plain, o.InitialGroups, o.Timeout = true, 1, time.Second
	})
	c.wait("the cluster is complete", c.complete)
	return c
}

// moveLead calls try until n leads.
func (c *cluster) moveLead(n *Node, try func(context.Context) error) {
	c.t.Helper()
	leads := func() bool { return n.Forwarder.Group().Here() != nil }
	c.wait("the transfer", func() bool { return leads() || try(c.t.Context()) == nil && leads() })
}

// TestFailoverToDeadNodeEnds checks that a later failover cancels one whose target is down.
func TestFailoverToDeadNodeEnds(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startPlainNodes(t)
		first, second, dead := c.nodes[0], c.nodes[1], c.nodes[2].ID()
		c.moveLead(first, placement.TransferForTest(&first.Leadership, first.ID()))
		c.stop(2)
		try := placement.TransferForTest(&first.Leadership, dead)
		if err := try(t.Context()); err == nil || errors.Is(err, placement.ErrOutdatedForTest) {
			t.Fatalf("the first attempt: %v", err)
		}
		c.moveLead(second, placement.TransferForTest(&second.Leadership, second.ID()))
		if err := try(t.Context()); !errors.Is(err, placement.ErrOutdatedForTest) {
			t.Errorf("the attempt after another failover: %v", err)
		}
	})
}

// TestFailoverIsNotRepeated checks that a node that is slow to learn of its successful transfer
// does not undo a later one.
func TestFailoverIsNotRepeated(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startPlainNodes(t)
		slow, first, second := c.nodes[0], c.nodes[1], c.nodes[2]
		c.moveLead(second, placement.TransferForTest(&second.Leadership, second.ID()))

		try := placement.TransferForTest(&slow.Leadership, first.ID())
		c.moveLead(first, try)
		c.moveLead(second, placement.TransferForTest(&second.Leadership, second.ID()))
		c.wait("the slow node finishes", func() bool {
			err := try(t.Context())
			if errors.Is(err, placement.ErrTransferPending) {
				t.Fatal("the first transfer was repeated")
			}
			return err == nil
		})
	})
}

func TestAbortedFailoverIsNoTimeout(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		logged, line := make(lines, 1000), ""
		c := startClusterWith(t, 1, func(_ int, o *Options) { o.Logger = hclog.New(&hclog.LoggerOptions{Output: logged}) })
		c.wait("all slots served", c.serves)
		c.nodes[0].Leadership.Failover("absent", 0)
		c.nodes[0].Leadership.AbortFailover()
		c.wait("the failover ends", func() bool {
			for len(logged) > 0 {
				if line = <-logged; strings.Contains(line, "to=absent") {
					return true
				}
			}
			return false
		})
		if !strings.Contains(line, "aborted") {
			t.Error(line)
		}
	})
}
