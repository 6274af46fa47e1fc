package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// A standalone node that restarts with quorate-initial-nodes becomes the first node of a cluster.
// Its data becomes the shard's data, so it creates the cluster and serves without waiting for the
// others. They join like any later node and receive replicas.

var errOwnData = errors.New("this node has data of its own, so it must be the one that creates the cluster")

// hasOwnData reports whether this node was standalone until now and has data.
func (bt *Bootstrap) hasOwnData() bool {
	id := bt.n.Identity()
	return bt.n.PlainCluster() && id.Cluster == "" && id.Groups[core.PlainGroup]
}

// foundAlone creates a single-node cluster. It fails if another initial node already belongs to a
// cluster, because two data sets cannot be merged.
func (bt *Bootstrap) foundAlone(ctx context.Context) error {
	self := bt.n.Self()
	for _, a := range bt.n.Options.InitialNodes {
		var h core.Hello
		if err := bt.n.Call(ctx, "", a.PeerAddr(), core.SvcHello, struct{}{}, &h); err != nil {
			continue // That node joins later.
		}
		switch {
		case h.Node == bt.n.ID():
			self.Host, self.Port, self.PeerPort = a.Host, a.Port, a.PeerPort
		case h.Cluster != "":
			return fmt.Errorf("this node has data of its own, and %s belongs to a cluster with other data: start this node alone, "+
				"without quorate-initial-nodes, or delete its quorate-data directory so that it can join", a.Addr())
		}
	}
	bt.n.SetSelf(self)
	m, err := slots.Found(datadir.NewID(), []*slots.Node{&self}, 1)
	if err != nil {
		return err
	}
	m.Level = bt.n.Level()
	return bt.join.enter(m.Cluster, m.Image())
}
