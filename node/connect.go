package node

// newNode returns a node whose parts have what they need: the core, and of other parts a few methods each. They stand in an order in which none
// asks one below it, so there is no circle in which one waits for the other. What only the whole node can do, hosts and fields of functions say.
func newNode(o Options) *Node {
	c := newCore(o)
	w := mapWriter{core: c}
	n := &Node{core: w, Pace: c.Pace}
	host := lifecycle{n}
	n.replicas = newReplicas(c, n.openGroup)
	n.leaders = newLeaders(c)
	n.Startup = newLoading(c)
	n.Clock = newClock(c)

	steps := &shifts{}
	n.Moves = newMoves(w, n.leaders, steps)
	n.swaps = newSwaps(w, n.leaders)

	n.delivery = newDelivery(n)
	n.Lending = newLending(n)
	n.Forwarder = newForwarder(n)
	n.Messages = Messages{hub: n.delivery, await: n.Forwarder.AwaitDelivery}

	n.Memory = newMemory(c)
	n.Health = newHealth(c, n.leaders, n.replicas)

	n.Settings = newSettings(w, &n.Startup, &n.Memory)
	n.OperatorTerms = newOperatorTerms(w, &n.Settings)

	n.PubSub = newPubSub(c)
	n.Router = newRouter(c, n.leaders, steps, n.Forwarder, &n.Startup, &n.Health, &n.PubSub)
	n.Reads = newReads(c, n.leaders, n.Forwarder, &n.Router, &n.Health, &n.PubSub)

	n.Repair = newRepair(c, n.replicas)
	n.Files = newFiles(c, n.replicas, n.Forwarder, &n.Router, &n.Reads)

	n.Leadership = newLeadership(w, n.leaders, steps, n.Forwarder, &n.Health)
	n.Placement = newPlacement(w, n.replicas, n.leaders, &n.Memory, &n.Health, &n.Files)
	n.Status = newStatus(w, &n.Health, &n.Moves, &n.Placement, &n.Files)

	n.Security = newLinkSecurity(c)
	n.Addresses = newAddresses(w)
	n.Join = newJoin(w, n.replicas, n.leaders, n.Forwarder,
		&n.Startup, &n.Security, &n.Status, host)
	n.Replacement = newReplacement(w, &n.Addresses, &n.Security, &n.Join, host)
	n.Bootstrap = newBootstrap(w, &n.Startup, &n.Addresses, &n.Join, &n.Replacement, host)
	n.Replication = newReplication(w, n.replicas, n.Forwarder,
		&n.Leadership, &n.Addresses, &n.Security, &n.Join, host)
	n.Removal = newRemoval(w, n.replicas, n.leaders, &n.Join, &n.Placement, &n.Status)
	n.departures = newDepartures(w, &n.Join, &n.Removal)

	n.Slots = newSlots(w, n.leaders, &n.Join, &n.Bootstrap)

	n.Moves.addLeaderServices()
	n.swaps.addLeaderServices()
	n.Reads.addLeaderServices()
	return n
}
