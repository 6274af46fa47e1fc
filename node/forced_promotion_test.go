package node

import (
	"context"
	"encoding/json"
	"sync"
	"testing"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
)

// TestForceWhileRevoking checks that a returning primary keeps its data if REPLICAOF NO ONE FORCE
// succeeds just before it learns that its replica has taken over.
func TestForceWhileRevoking(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		c := startAlone(t, 2)
		c.wait("both serve", func() bool { return !c.nodes[0].Startup.Loading() && !c.nodes[1].Startup.Loading() })
		for _, n := range c.nodes {
			if err := n.Bootstrap.EnsureClustered(); err != nil {
				t.Fatal(err)
			}
			c.wait("a write", func() bool { _, err := onNode(n, "set", "k", "old"); return err == nil && n.Map().Cluster != "" })
		}
		// Node 1 stands for the promoted replica. The stored one does not exist, so only this test's
		// call of RevokeTakeover gets a response.
		replica := c.nodes[1]
		if err := c.nodes[0].core.UpdateIdentity(func(next *datadir.Identity) bool {
			next.Successor = &datadir.Successor{Node: datadir.NewID(), Addr: c.opts[0].Self.PeerAddr()}
			return true
		}); err != nil {
			t.Fatal(err)
		}
		c.stop(0)
		c.start(0)
		primary := c.nodes[0]
		if _, err := primary.Opened(t.Context()); err != nil {
			t.Fatal(err)
		}
		id := primary.ID()
		force := sync.OnceValue(func() error { return primary.Replication.GoAlone(t.Context()) })
		replica.core.Mux.Handle(core.SvcReclaim, func(context.Context, string, []byte) ([]byte, error) {
			if err := force(); err != nil {
				return nil, err
			}
			return json.Marshal(map[string]string{"node": replica.ID(), "cluster": replica.Map().Cluster})
		})
		primary.Replication.RevokeTakeover(datadir.Successor{Node: replica.ID(), Addr: c.opts[1].Self.PeerAddr()})
		if err := force(); err != nil {
			t.Fatal(err)
		}
		if primary.ID() != id {
			t.Fatal("the node has discarded its data after a successful forced promotion")
		}
	})
}
