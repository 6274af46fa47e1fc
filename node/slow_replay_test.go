//go:build hooks

package node

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/store"
)

// slowReplay is a host on which writes of the key "slow" take a second to apply, once that is enabled.
type slowReplay struct {
	simulated.Host
	enabled atomic.Bool
}

func (h *slowReplay) Applied(_ uint32, _, _ uint64, data []byte) {
	if h.enabled.Load() && bytes.Contains(data, []byte("slow")) {
		time.Sleep(time.Second)
	}
}

// startReplaying starts three nodes. The first leads, and the second, which would be preferred as its
// successor, has the whole log but needs 20 more seconds to apply it.
func startReplaying(t *testing.T) *cluster {
	dir := filepath.Clean(os.TempDir())
	host := &slowReplay{Host: simulated.At(dir)}
	simulated.Register(dir, host)
	c := startPlainNodes(t)
	c.moveLead(c.nodes[0], placement.TransferForTest(&c.nodes[0].Leadership, c.nodes[0].ID()))
	c.stop(1)
	for range 25 {
		if _, err := c.do("INCR", "slow"); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(time.Second) // The third node applies the last write.
	host.enabled.Store(true)
	c.start(1)
	c.wait("the restarted node has the log", func() bool {
		g := c.nodes[1].Groups()[core.PlainGroup]
		return g != nil && g.Status().Applied == c.nodes[0].Groups()[core.PlainGroup].Status().Applied
	})
	time.Sleep(2 * time.Second) // The replica measures its lag.
	return c
}

// requireShortPause waits until done returns true, and fails if no primary serves for two seconds.
func requireShortPause(c *cluster, done func() bool) {
	c.t.Helper()
	served := time.Now()
	c.wait("the change of primary", func() bool {
		for _, n := range c.nodes {
			if n != nil && n.Forwarder.Here() != nil {
				served = time.Now()
			}
		}
		if time.Since(served) > 2*time.Second {
			c.t.Fatal("the new primary is still applying its log")
		}
		return done()
	})
}

// TestTransferWaitsForReplay asks for a transfer to a replica that is still applying its log.
func TestTransferWaitsForReplay(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startReplaying(t)
		try := placement.TransferForTest(&c.nodes[0].Leadership, c.nodes[1].ID())
		requireShortPause(c, func() bool { return try(t.Context()) == nil && c.nodes[1].Forwarder.Here() != nil })
	})
}

// TestFailoverKeepsReadyPrimary asks for any other primary while the only candidate is applying its log.
func TestFailoverKeepsReadyPrimary(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startReplaying(t)
		c.stop(2)
		c.nodes[0].Leadership.Failover("", 0)
		requireShortPause(c, func() bool { return c.nodes[1].Forwarder.Here() != nil })
	})
}

// TestLeavingLeaderWaitsForReplay checks that a leader does not remove itself while a voter catches up.
func TestLeavingLeaderWaitsForReplay(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startReplaying(t)
		c.stop(2)
		n := c.nodes[0]
		g := n.Groups()[core.PlainGroup]
		short, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		if err := g.CanLead(short, c.nodes[1].ID(), n.Map().Nodes[c.nodes[1].ID()].PeerAddr()); !errors.Is(err, store.ErrApplying) {
			t.Errorf("without an answer in time: %v", err)
		}
		if pending := n.Placement.TransferBeforeLeaving(t.Context(), n.Map(), n.Map().Groups[core.PlainGroup], g); !pending || !g.Leading() {
			t.Errorf("the transfer is pending: %t; the node leads: %t", pending, g.Leading())
		}
	})
}

// TestSuccessorHasApplied checks that a stop and a crash both prefer the replica that can serve at once.
func TestSuccessorHasApplied(t *testing.T) {
	for _, event := range []string{"stop", "crash"} {
		t.Run(event, func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T) {
				c := startReplaying(t)
				if event == "stop" {
					c.nodes[0].Leadership.HandOver(t.Context())
				}
				c.stop(0)
				requireShortPause(c, func() bool { return c.nodes[2].Forwarder.Here() != nil })
			})
		})
	}
}
