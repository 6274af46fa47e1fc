package node

import (
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/transport/peer"
)

// To move to another cluster while it runs, a node closes its replicas, changes its files and
// reopens them. Clients stay connected, and their commands wait.

// lifecycle gives the membership parts the operations that involve the whole node. It is a separate
// type so that these operations stay out of the API of Node.
type lifecycle struct{ *Node }

// Halt closes all replicas, and none opens until Restart. The caller must call done when it has
// finished.
func (n lifecycle) Halt() (done func(), err error) {
	done, ok := n.core.DelayClose()
	if !ok {
		return nil, core.ErrStopping
	}
	if err := core.CloseAll(n.replicas.Halt(func() {
		n.Forwarder.FollowAll()
		n.core.SetClustered() // From here on, commands wait for the other nodes.
	})); err != nil {
		n.core.Log.Warn("cannot close this node's previous replicas", "error", err)
	}
	return done, nil
}

// Restart resumes operation under the current identity. several tells whether the node was already
// clustered.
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

// maxLinks limits incoming peer connections. It allows two for each of a thousand nodes, plus those
// for snapshots and large requests.
const maxLinks = 4096

// OpenMux opens the peer port and registers all services.
func (n lifecycle) OpenMux() (err error) {
	n.Addresses.OpenBook()
	self := n.Self()
	o := peer.Options{Addr: self.PeerAddr(), Listen: n.core.Options.Self.PeerAddr(), NodeID: n.ID(), Network: n.core.Options.Network,
		ClusterID: func() string { return n.core.AdvertisedCluster() }, Resolve: n.Addresses.Resolve, MaxFrame: 256 << 20, MaxIncoming: maxLinks, Logger: n.core.Log.Named("peer")}
	// A node that was removed may still run an older release.
	o.ErrorCodes = func(id string) bool { return n.Level().Has(rules.ErrorCodes) && n.Map().Nodes[id] != nil }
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

// BeginClustered starts the background loops of a clustered node.
func (n lifecycle) BeginClustered() {
	// They exit when the node stops, and Close waits for them.
	for _, loop := range []func(){n.Bootstrap.FormOrJoin, n.Addresses.AddressLoop, n.reconcileLoop, n.Placement.RedundancyLoop, n.Security.ProofLoop,
		n.Leadership.LinkLoop, n.evictions.Run, n.Halts.ResumePromises} {
		n.core.Spawn(loop)
	}
}
