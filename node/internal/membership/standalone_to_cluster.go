package membership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// A standalone node has no peer port. When the first other node introduces itself on the client
// port (see package follow), the node opens the peer port and creates a single-node cluster around
// its existing shard. The shard keeps serving, because it was started with cluster timeouts and a
// transport that can be connected later (core.LateLink).
//
// From then on, the node's identity, which is stored in its data directory, decides whether the
// node is clustered, not the configuration.

// JoinRequest describes a node that wants to join this node's cluster.
type JoinRequest struct {
	ID      string
	Level   rules.Level // The highest level that it accepts.
	Witness bool        // See slots.Node.
}

// growing limits how long Admit waits for the cluster to form. It does not interrupt the opening of
// the peer port and the files.
const growing = 5 * time.Second

// Admit makes this node clustered if necessary, and returns its peer port and cluster ID. The new
// node then joins through that port (see serveJoin).
func (bt *Bootstrap) Admit(who JoinRequest) (port int, cluster string, err error) {
	if err := bt.maySee(who); err != nil {
		return 0, "", err
	}
	defer bt.n.LockMembership()()
	ctx, cancel := context.WithTimeout(context.Background(), growing)
	defer cancel()
	if !bt.n.Clustered() {
		if err := bt.grow(ctx); err != nil {
			return 0, "", fmt.Errorf("this server cannot accept other nodes: %w", err)
		}
	}
	if !bt.n.AwaitFormed(ctx) {
		return 0, "", errors.New("TRYAGAIN this server belongs to no cluster yet")
	}
	return bt.n.Self().PeerPort, bt.n.Map().Cluster, nil
}

// maySee returns an error if the node cannot be admitted. Temporary errors start with TRYAGAIN.
func (bt *Bootstrap) maySee(who JoinRequest) error {
	switch {
	case bt.n.ClusterMode():
		return errors.New("this server runs in cluster mode: other nodes join it with quorate-initial-nodes")
	case who.ID == bt.n.ID():
		return errors.New("this is the server itself")
	case who.Witness && bt.n.Map().Sharded():
		return errWitnessInShards
	case bt.about():
		return errors.New("TRYAGAIN this server is itself about to replicate another server")
	case bt.startup.Loading():
		return errors.New("TRYAGAIN this server is loading its data")
	case !bt.n.Level().Has(rules.TakesInNodes):
		return fmt.Errorf("this server has feature level %d, but accepting other nodes requires %d: "+
			"the level rises automatically unless quorate-feature-level limits it", bt.n.Level(), rules.TakesInNodes)
	case who.Level < bt.n.Level():
		return fmt.Errorf("this server has feature level %d, but the node supports at most "+
			"%d: upgrade that node, or raise its quorate-feature-level", bt.n.Level(), who.Level)
	}
	return nil
}

// grow turns a standalone node into a single-node cluster.
func (bt *Bootstrap) grow(ctx context.Context) error {
	began := time.Now()
	if err := bt.open(); err != nil {
		return err
	}
	bt.sole.Bind(bt.n.Mux, core.PlainGroup)
	self := bt.n.Self()
	m, err := slots.Found(datadir.NewID(), []*slots.Node{&self}, 1)
	if err == nil {
		m.Level = bt.n.Level()
		err = bt.join.enter(m.Cluster, m.Image())
	}
	if err != nil {
		bt.sole.Unbind()
		return errors.Join(err, bt.n.Mux.Close())
	}
	if err := bt.becomeClustered(); err != nil {
		return err
	}
	bt.n.Log.Info("this server now accepts other nodes", "port", self.PeerPort, "took", time.Since(began).Round(time.Millisecond))
	return nil
}

// open opens the peer port of a standalone node. Nothing uses it yet.
func (bt *Bootstrap) open() error {
	if err := bt.n.CompletePeerOptions(); err != nil {
		return err
	}
	bt.n.SetSelf(bt.n.SelfAt(bt.n.Options.Self))
	return bt.host.OpenMux()
}

// becomeClustered marks the node as clustered and starts its background loops.
func (bt *Bootstrap) becomeClustered() error {
	if bt.n.Stopping() {
		return errors.Join(core.ErrStopping, bt.n.Mux.Close())
	}
	bt.n.SetClustered()
	for _, g := range bt.n.Groups() {
		g.Startup.Whole() // This replica has all data, whichever voters are added later.
	}
	bt.host.BeginClustered()
	bt.n.RunClusteredHooks()
	return nil
}

// about reports whether this node is about to replicate or join another server and has none of its
// data yet. Two nodes that joined each other would both discard their data.
func (bt *Bootstrap) about() bool {
	g := bt.n.Groups()[core.PlainGroup]
	if g == nil {
		return false
	}
	at := g.Startup.Following()
	return at != nil && at.ID == ""
}

// NewStandaloneLink returns the Raft transport for the shard of a standalone node. Bootstrap binds
// it to the peer port when the node accepts other nodes.
func (bt *Bootstrap) NewStandaloneLink() *core.LateLink {
	bt.sole = core.NewLateLink()
	return bt.sole
}

// EnsureClustered turns a standalone node into a single-node cluster, because resharding needs a
// slot map. The map is committed in the background; see core.MapWriter.AwaitFormed.
func (bt *Bootstrap) EnsureClustered() error {
	defer bt.n.LockMembership()()
	if bt.n.Clustered() {
		return nil
	}
	if bt.startup.Loading() {
		return errors.New("TRYAGAIN this server is loading its data")
	}
	ctx, cancel := context.WithTimeout(context.Background(), growing)
	defer cancel()
	return bt.grow(ctx)
}

// WhileStandalone calls f if this node is standalone, and keeps it so until f returns.
func (bt *Bootstrap) WhileStandalone(f func()) {
	defer bt.n.LockMembership()()
	if !bt.n.Clustered() {
		f()
	}
}
