package node

// What a node does while it runs to belong to another cluster (join.go) or to one of its own (alone.go): it closes its
// replicas, changes its files, and opens them anew. Clients stay connected, and their commands wait.

// halt closes all replicas, and opens none before renew. done is to be called at the end.
func (n *Node) halt() (done func(), err error) {
	done, ok := n.stay()
	if !ok {
		return nil, errStopping
	}
	if err := closeAll(n.replicas.halt(func() {
		n.Forwarder.FollowAll()
		n.several.Store(true) // commands wait for the other nodes from here on
	})); err != nil {
		n.log.Warn("cannot close this node's previous replicas", "error", err)
	}
	return done, nil
}

// renew goes on by the identity that the node has now. several says whether it was one of several before.
func (n *Node) renew(several bool) error {
	n.slotMap.Reset()
	n.Settings.users.Store(0)
	if f := n.Settings.settings.Load(); f != nil {
		f.put(settingsAnswer{})
	}
	n.Placement.forgetRedundancy()
	id := n.identity()
	n.clusterID.Store(&id.Cluster)
	if several {
		n.mux.Rename(id.Node)
	}
	if n.stopping() {
		return errStopping
	}
	if err := n.replicas.resume(); err != nil {
		return err
	}
	if !several {
		n.beginClustered()
		n.nowClustered()
	}
	return nil
}
