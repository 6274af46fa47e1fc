package node

import (
	"time"
)

// newNode returns a node whose parts have what they need: the core, and of other parts a few methods each. They stand in an order in which none
// asks one below it, so there is no circle in which one waits for the other. What only the whole node can do, hosts and fields of functions say.
func newNode(o Options) *Node {
	c := newCore(o)
	w := mapWriter{c}
	n := &Node{mapWriter: w, replicas: newReplicas(c), leaders: &leaders{n: c}}
	n.replicas.open, n.replicas.leads = n.openGroup, w.foundMap
	n.delivery = newDelivery(n)
	n.Lending = newLending(n)
	n.Forwarder = newForwarder(n)
	n.Messages = Messages{hub: n.delivery, await: n.Forwarder.AwaitDelivery}

	n.Memory = Memory{n: c}
	n.Clock = Clock{n: c}
	n.Security = LinkSecurity{n: c}
	n.PubSub = PubSub{n: c, spread: newSpread(svcPublish), shardSpread: newSpread(svcShardPublish)}
	n.Startup = Loading{n: c, opened: make(chan struct{})}
	n.Repair = Repair{n: c, replicas: n.replicas}
	n.Health = Health{n: c, leaders: n.leaders, replicas: n.replicas}
	n.Addresses = Addresses{n: w, renamed: make(chan struct{}, 1)}
	n.Settings = Settings{n: w, startup: &n.Startup, memory: &n.Memory}
	n.OperatorTerms = OperatorTerms{n: w, settings: &n.Settings}
	n.Moves = Moves{n: w, leaders: n.leaders, shifts: &shifts{}}
	n.Leadership = Leadership{n: w, leaders: n.leaders, shifts: n.Moves.shifts, forwarder: n.Forwarder, health: &n.Health}
	n.Router = Router{n: c, leaders: n.leaders, shifts: n.Moves.shifts, forwarder: n.Forwarder,
		loading: &n.Startup, health: &n.Health, events: &n.PubSub}
	n.Reads = Reads{n: c, leaders: n.leaders, forwarder: n.Forwarder, router: &n.Router, health: &n.Health, shard: &n.PubSub}
	n.Files = Files{n: c, replicas: n.replicas, forwarder: n.Forwarder, router: &n.Router, reads: &n.Reads}
	n.Placement = Placement{n: w, replicas: n.replicas, leaders: n.leaders, memory: &n.Memory, health: &n.Health, files: &n.Files}
	n.Status = Status{n: w, health: &n.Health, moves: &n.Moves, placement: &n.Placement, files: &n.Files}
	n.Join = Join{n: w, replicas: n.replicas, leaders: n.leaders, forwarder: n.Forwarder,
		startup: &n.Startup, security: &n.Security, status: &n.Status, host: n}
	n.Replacement = Replacement{n: w, addresses: &n.Addresses, security: &n.Security, join: &n.Join, host: n}
	n.Bootstrap = Bootstrap{n: w, startup: &n.Startup, addresses: &n.Addresses, join: &n.Join, replacement: &n.Replacement, host: n}
	n.Slots = Slots{n: w, leaders: n.leaders, join: &n.Join, bootstrap: &n.Bootstrap}
	n.Replication = Replication{n: w, replicas: n.replicas, forwarder: n.Forwarder,
		leadership: &n.Leadership, addresses: &n.Addresses, security: &n.Security, join: &n.Join, host: n, began: time.Now()}
	n.Removal = Removal{n: w, replicas: n.replicas, leaders: n.leaders, join: &n.Join, placement: &n.Placement, status: &n.Status,
		memberRemoval: memberRemoval{found: make(chan struct{})}}
	n.departures = departures{n: w, join: &n.Join, removal: &n.Removal}

	n.leaders.services = n.Moves.services()
	n.leaders.services[svcMark], n.leaders.services[svcSwap] = n.Reads.serveMark, n.serveSwap
	return n
}
