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

// A node alone in plain mode has no port for others. It becomes one of several while it serves, when the first other node
// introduces itself over the port for clients (package follow, Introduce): it opens the port, founds a cluster of one with
// the group that it has, and from then on does all that one of several does. Its Raft group goes on without a pause, as it
// was begun with the timeouts of several nodes and gets its links later (lateLink).
//
// What a node is, its identity says from then on, and not the configuration.

// JoinRequest is another node that wants to belong to this one's cluster.
type JoinRequest struct {
	ID      string
	Level   rules.Level // the highest that it takes
	Witness bool        // see slots.Node
}

// growing is how long a node alone may take to become one of several: it opens a port and a few files.
const growing = 5 * time.Second

// Admit makes this node one of several, if it isn't, and returns its port for other nodes and the ID of its cluster. The
// newcomer joins there (serveJoin).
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
	if !core.Poll(ctx, func() bool { return bt.n.Map().Cluster != "" || bt.n.Stopping() }) || bt.n.Stopping() {
		return 0, "", errors.New("TRYAGAIN this server belongs to no cluster yet")
	}
	return bt.n.Self().PeerPort, bt.n.Map().Cluster, nil
}

// maySee returns why a node can't be taken in. What passes begins with TRYAGAIN.
func (bt *Bootstrap) maySee(who JoinRequest) error {
	switch {
	case bt.n.ClusterMode():
		return errors.New("this server runs in cluster mode: other nodes join it with quorate-initial-nodes")
	case who.ID == bt.n.ID():
		return errors.New("this is the server itself")
	case who.Witness && bt.n.Map().Sharded():
		return errors.New(`this server has several shards, but a witness votes in only one: use three nodes with data, or run "quorate cluster shards 1"`)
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

// grow makes a node alone the first of several.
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

// open opens the port for other nodes of a node that was alone. Nobody uses it yet.
func (bt *Bootstrap) open() error {
	if err := bt.n.CompletePeerOptions(); err != nil {
		return err
	}
	bt.n.SetSelf(bt.n.SelfAt(bt.n.Options.Self))
	return bt.host.OpenMux()
}

// becomeClustered begins what only one of several does.
func (bt *Bootstrap) becomeClustered() error {
	if bt.n.Stopping() {
		return errors.Join(core.ErrStopping, bt.n.Mux.Close())
	}
	bt.n.SetClustered()
	for _, g := range bt.n.Groups() {
		g.Startup.Whole() // whoever votes one day, this node has all
	}
	bt.host.BeginClustered()
	bt.n.RunClusteredHooks()
	return nil
}

// about reports whether this node is about to follow another server, or to join it, and has nothing of it yet. Two that
// wanted to join each other would both give up their data.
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

// EnsureClustered makes a node alone the first of several: only these have a slot map.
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
