package node

import (
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/transport/peer"
)

// What a node does while it runs to belong to another cluster (join.go) or to one of its own (alone.go): it closes its
// replicas, changes its files, and opens them anew. Clients stay connected, and their commands wait.

// lifecycle gives the membership parts the operations that involve the whole node. It is a separate
// type so that these operations stay out of the API of Node.
type lifecycle struct{ *Node }

// Halt closes all replicas, and opens none before renew. done is to be called at the end.
func (n lifecycle) Halt() (done func(), err error) {
	done, ok := n.core.DelayClose()
	if !ok {
		return nil, core.ErrStopping
	}
	if err := core.CloseAll(n.replicas.Halt(func() {
		n.Forwarder.FollowAll()
		n.core.SetClustered() // commands wait for the other nodes from here on
	})); err != nil {
		n.core.Log.Warn("cannot close this node's previous replicas", "error", err)
	}
	return done, nil
}

// Restart goes on by the identity that the node has now. several says whether it was one of several before.
func (n lifecycle) Restart(several bool) error {
	n.core.ResetMap()
	n.Settings.ResetRevisions()
	n.Placement.ForgetRedundancy()
	id := n.core.Identity()
	n.core.SetClusterID(id.Cluster)
	if several {
		n.core.Mux.Rename(id.Node)
	}
	if n.core.Stopping() {
		return core.ErrStopping
	}
	if err := n.replicas.Resume(); err != nil {
		return err
	}
	if !several {
		n.BeginClustered()
		n.core.RunClusteredHooks()
	}
	return nil
}

// maxLinks is how many connections a node has with others at the most: two with each of a thousand, and those for snapshots and large requests.
const maxLinks = 4096

func (n lifecycle) OpenMux() (err error) {
	n.Addresses.OpenBook()
	self := n.Self()
	o := peer.Options{Addr: self.PeerAddr(), Listen: n.core.Options.Self.PeerAddr(), NodeID: n.ID(), Network: n.core.Options.Network,
		ClusterID: func() string { return n.core.AdvertisedCluster() }, Resolve: n.Addresses.Resolve, MaxFrame: 256 << 20, MaxIncoming: maxLinks, Logger: n.core.Log.Named("peer")}
	n.core.SetPeerTimeouts(&o)
	if err := n.Security.Protect(&o); err != nil {
		return err
	}
	if n.core.Mux, err = peer.Open(o); err != nil {
		return err
	}
	n.offerServices()
	return nil
}

// BeginClustered starts what one of several does all the time.
func (n lifecycle) BeginClustered() {
	// All owned by Node. They stop when n.stop closes; Close waits.
	for _, loop := range []func(){n.Bootstrap.FormOrJoin, n.Addresses.AddressLoop, n.reconcileLoop, n.Placement.RedundancyLoop, n.Security.ProofLoop} {
		n.core.Spawn(loop)
	}
}
