package membership

import (
	"context"
	"errors"
	"fmt"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
)

// A node alone in plain mode that is started again with quorate-initial-nodes becomes the first of several. Its data is
// the group's, so it doesn't wait for the others: it founds the cluster by itself, and serves. The others find it as nodes
// that come later do, and get replicas.

var errOwnData = errors.New("this node has data of its own, so it must be the one that creates the cluster")

// hasOwnData reports whether this node was alone until now, and has data.
func (bt *Bootstrap) hasOwnData() bool {
	id := bt.n.Identity()
	return bt.n.PlainCluster() && id.Cluster == "" && id.Groups[core.PlainGroup]
}

// foundAlone makes the node the only one of a new cluster, unless another one has formed one already: two sets of data
// don't become one.
func (bt *Bootstrap) foundAlone(ctx context.Context) error {
	self := bt.n.Self()
	for _, a := range bt.n.Options.InitialNodes {
		var h core.Hello
		if err := bt.n.Call(ctx, "", a.PeerAddr(), core.SvcHello, struct{}{}, &h); err != nil {
			continue // it comes later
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
