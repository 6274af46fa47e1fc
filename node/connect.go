package node

import (
	"github.com/quorate/quorate/node/internal/captures"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/node/internal/eviction"
	"github.com/quorate/quorate/node/internal/membership"
	"github.com/quorate/quorate/node/internal/migration"
	"github.com/quorate/quorate/node/internal/placement"
	"github.com/quorate/quorate/node/internal/queries"
	"github.com/quorate/quorate/node/internal/restores"
	"github.com/quorate/quorate/node/internal/routing"
	"github.com/quorate/quorate/node/internal/settings"
	"github.com/quorate/quorate/node/internal/storage"
)

// newNode creates the parts of a node. Each part gets the core, and small interfaces to parts that
// were created before it, so parts never wait for each other in a cycle. Operations that involve
// the whole node reach a part as a function or through lifecycle. The exceptions are the parts in
// packages delivery, lending and forward, whose adapters wrap the whole Node.
func newNode(o Options) *Node {
	c := core.NewCore(o)
	w := core.MapWriter{Core: c}
	n := &Node{core: w, Pace: c.Pace}
	host := lifecycle{n}
	n.replicas = core.NewReplicas(c, n.openGroup)
	n.leaders = core.NewLeaders(c)
	n.Startup = core.NewLoading(c)
	n.Clock = core.NewClock(c)

	steps := &migration.ActiveSteps{}
	n.Moves = migration.NewMoves(w, n.leaders, steps)
	n.swaps = migration.NewSwaps(w, n.leaders)

	n.Captures = captures.New(w, n.leaders)
	n.Queries = queries.New(w, n.leaders, n.Captures)
	n.leaders.AddService(core.SvcSeries, n.Queries.ServeSeries)
	n.delivery = newDelivery(n)
	n.Lending = newLending(n)
	n.Forwarder = newForwarder(n)
	n.Restores = restores.New(c, n.leaders, n.Forwarder.CrossGroups().Do)
	n.Messages = Messages{hub: n.delivery, await: n.Forwarder.AwaitDelivery}

	n.evictions = eviction.New(c, n.leaders)
	n.Memory = placement.NewMemory(c, n.evictions.Gauge)
	n.Health = placement.NewHealth(c, n.leaders, n.replicas)

	n.Settings = settings.NewSettings(w, &n.Startup, &n.Memory)
	n.OperatorTerms = settings.NewOperatorTerms(w, &n.Settings)

	n.PubSub = routing.NewPubSub(c)
	n.Router = routing.NewRouter(c, n.leaders, steps, n.Forwarder, &n.Startup, &n.Health, &n.PubSub)
	n.Reads = routing.NewReads(c, n.leaders, n.Forwarder, &n.Router, &n.Health, &n.PubSub)

	n.Repair = storage.NewRepair(c, n.replicas)
	n.Halts = storage.NewHalts(c, n.replicas, &n.Repair, &n.Startup)
	n.Files = storage.NewFiles(c, n.replicas, n.Forwarder, &n.Router, &n.Reads)

	n.Leadership = placement.NewLeadership(w, n.leaders, steps, n.Forwarder, &n.Health)
	c.SetFailureHandler(&n.Leadership)
	n.Placement = placement.NewPlacement(w, n.replicas, n.leaders, &n.Memory, &n.Health, &n.Files)
	n.Status = placement.NewStatus(w, &n.Health, &n.Moves, &n.Placement, &n.Files)

	n.Security = membership.NewLinkSecurity(c)
	n.Addresses = membership.NewAddresses(w)
	n.Join = membership.NewJoin(w, n.replicas, n.leaders, n.Forwarder,
		&n.Startup, &n.Security, &n.Status, host)
	n.Replacement = membership.NewReplacement(w, &n.Addresses, &n.Security, &n.Join, host)
	n.Bootstrap = membership.NewBootstrap(w, &n.Startup, &n.Addresses, &n.Join, &n.Replacement, host)
	n.Replication = membership.NewReplication(w, n.replicas, n.Forwarder,
		&n.Leadership, &n.Addresses, &n.Security, &n.Join, host)
	n.Removal = membership.NewRemoval(w, n.replicas, n.leaders, &n.Join, &n.Placement, &n.Status)
	n.departures = membership.NewDepartures(w, &n.Join, &n.Removal)

	n.Slots = migration.NewSlots(w, n.leaders, &n.Join, &n.Bootstrap)

	n.Moves.AddLeaderServices()
	n.swaps.AddLeaderServices()
	n.Reads.AddLeaderServices()
	return n
}
