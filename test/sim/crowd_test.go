package sim

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/node"
	"github.com/quorate/quorate/test/seeds"
	"github.com/quorate/quorate/transport/peer"
)

// metered is a network that counts what a node sends by the connections that it makes: its questions.
type metered struct {
	peer.Network
	sent *atomic.Int64
}

// Dial implements peer.Network.
func (m metered) Dial(ctx context.Context, addr string) (net.Conn, error) {
	m.sent.Add(1)
	c, err := m.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return meteredConn{c, m.sent}, nil
}

type meteredConn struct {
	net.Conn
	sent *atomic.Int64
}

// Write implements net.Conn.
func (c meteredConn) Write(b []byte) (int, error) {
	c.sent.Add(1)
	return c.Conn.Write(b)
}

// TestDeadNodeCostsNothing: in a cluster with many learners a node that is gone has a usual one send hardly more than before. It is known to have failed,
// and to be back.
func TestDeadNodeCostsNothing(t *testing.T) {
	seed := seeds.New(t)
	synctest.Test(t, func(t *testing.T) {
		const nodes, dead, window = 20, 9, 10 * time.Second
		var sent [nodes]atomic.Int64
		c := newCluster(t, nodes, seed, func(i int, o *node.Options) {
			o.Network, o.CompareEvery, o.InitialGroups = metered{o.Network, &sent[i]}, nil, 4
			o.ReplaceWithin = func() time.Duration { return 15 * time.Second }
		})
		defer c.close()
		complete := func() bool { return c.nodeAt(0).Placement.Redundancy().Complete }
		c.wait("a complete cluster", time.Minute, complete)
		usual := func() int64 {
			time.Sleep(15 * time.Second)
			for i := range sent {
				sent[i].Store(0)
			}
			time.Sleep(window)
			var all []int64
			for i := range sent {
				all = append(all, sent[i].Load())
			}
			slices.Sort(all)
			return all[nodes/2]
		}
		idle, id := usual(), c.nodeAt(dead).ID()
		c.crash(dead)
		if missing := usual(); missing > 2*idle {
			t.Errorf("a node sends %d messages in %v, and %d while one is gone", idle, window, missing)
		}
		if !c.nodeAt(0).Map().Nodes[id].Failed {
			t.Error("the node hasn't failed")
		}
		c.start(dead)
		c.wait("the node is back", 10*time.Second, func() bool { return !c.nodeAt(0).Map().Nodes[id].Failed && complete() })
	})
}
