package node

import "github.com/quorate/quorate/transport/peer"

// What a node does while it runs to belong to another cluster (join.go) or to one of its own (alone.go): it closes its
// replicas, changes its files, and opens them anew. Clients stay connected, and their commands wait.

// lifecycle gives the membership parts the operations that involve the whole node. It is a separate
// type so that these operations stay out of the API of Node.
type lifecycle struct{ *Node }

// halt closes all replicas, and opens none before renew. done is to be called at the end.
func (n lifecycle) halt() (done func(), err error) {
	done, ok := n.core.stay()
	if !ok {
		return nil, errStopping
	}
	if err := closeAll(n.replicas.halt(func() {
		n.Forwarder.FollowAll()
		n.core.setClustered() // commands wait for the other nodes from here on
	})); err != nil {
		n.core.log.Warn("cannot close this node's previous replicas", "error", err)
	}
	return done, nil
}

// renew goes on by the identity that the node has now. several says whether it was one of several before.
func (n lifecycle) renew(several bool) error {
	n.core.resetMap()
	n.Settings.resetRevisions()
	n.Placement.forgetRedundancy()
	id := n.core.identity()
	n.core.setClusterID(id.Cluster)
	if several {
		n.core.mux.Rename(id.Node)
	}
	if n.core.stopping() {
		return errStopping
	}
	if err := n.replicas.resume(); err != nil {
		return err
	}
	if !several {
		n.beginClustered()
		n.core.nowClustered()
	}
	return nil
}

// maxLinks is how many connections a node has with others at the most: two with each of a thousand, and those for snapshots and large requests.
const maxLinks = 4096

func (n lifecycle) openMux() (err error) {
	n.Addresses.openBook()
	self := n.Self()
	o := peer.Options{Addr: self.PeerAddr(), Listen: n.core.opt.Self.PeerAddr(), NodeID: n.ID(), Network: n.core.opt.Network,
		ClusterID: func() string { return n.core.advertisedCluster() }, Resolve: n.Addresses.whereIs, MaxFrame: 256 << 20, MaxIncoming: maxLinks, Logger: n.core.log.Named("peer")}
	n.core.bePatient(&o)
	if err := n.Security.protect(&o); err != nil {
		return err
	}
	if n.core.mux, err = peer.Open(o); err != nil {
		return err
	}
	n.offerServices()
	return nil
}

// beginClustered starts what one of several does all the time.
func (n lifecycle) beginClustered() {
	// All owned by Node. They stop when n.stop closes; Close waits.
	for _, loop := range []func(){n.Bootstrap.become, n.Addresses.addressLoop, n.reconcileLoop, n.Placement.redundancyLoop, n.Security.proofLoop} {
		n.core.spawn(loop)
	}
}
