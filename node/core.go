package node

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// core is what all parts of a node stand on: who it is, what it knows of its cluster, its links to other nodes, its replicas to look at, and
// its end. It has no way back to Node or to a part. So a part can be read, and tested, with the core and the few questions that it has
// for others, which its fields name.
//
// What only one part asks for isn't here. Who changes the slot map has a mapWriter, which is a core that can do that, and who opens or closes
// replicas has the replicas.
//
// mu guards what stands below it. It is held while the identity is written to the disk, so that no older one is written after a newer, and
// for nothing else that waits; who holds it asks for no other lock. replicas.mu comes before it.
type core struct {
	opt       Options // as given, but for what a node alone learns when it meets others (Options.Meet)
	log       hclog.Logger
	disk      *store.Disk // the watch over the data directory; nil in a simulation
	slotMap   *slots.Control
	process   string          // distinguishes this process from another one with a copy of its files
	mux       *peer.Mux       // links to other nodes; not to be looked at before clustered says that there may be some
	changed   chan struct{}   // the map or a leadership changed: reconcile
	Pace      *ticks.Pace     // of what looks at nodes, leaders and the map: they have changed lately, or not
	stop      <-chan struct{} // closed when the node's end begins
	closeStop chan<- struct{} // The sending side of Stop.
	wg        sync.WaitGroup

	growth sync.Mutex // see alterMembership

	mu     sync.Mutex
	id     *datadir.Identity // see identity and update
	self   slots.Node
	closed bool
	later  []func() // see WhenClustered

	// For reading without a lock.
	nodeID    atomic.Pointer[string] // see ID
	clusterID atomic.Pointer[string] // by which other nodes know this one; "" before it belongs to a cluster
	several   atomic.Bool            // see clustered
	level     atomic.Int64           // see Level
	tolerated atomic.Int64           // see Health.Tolerate
	table     atomic.Pointer[groupTable]
	control   atomic.Pointer[store.Replica] // nil until this node belongs to a cluster
	witness   atomic.Pointer[store.Witness] // of the one group of plain mode; nil unless this node is one
	expelled  atomic.Pointer[string]        // membership of this node when it was removed from its cluster; nil: never
	displaced atomic.Pointer[displacement]  // who serves instead of this node; nil: nobody
	waiting   atomic.Pointer[string]        // why the last attempt to form or join a cluster failed
}

// newCore returns the core of a node that has yet to read its identity.
func newCore(o Options) *core {
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	stop := make(chan struct{})
	c := &core{opt: o, log: o.Logger, process: datadir.NewID(),
		changed: make(chan struct{}, 1), Pace: &ticks.Pace{}, stop: stop, closeStop: stop}
	c.table.Store(newGroupTable(nil))
	return c
}

// loadIdentity reads the node's identity from the data directory, or creates it for a new node.
func (c *core) loadIdentity(mode string) (err error) {
	c.id, err = datadir.LoadIdentity(c.opt.Dir, mode, c.log)
	return err
}

// initialize derives the core's state from the loaded identity. It must be called before any other
// goroutine uses the core. onMap is called with each new slot map.
func (c *core) initialize(onMap func(*slots.Map)) {
	c.several.Store(c.opt.Cluster || c.id.Cluster != "")
	c.level.Store(int64(c.id.Version))
	c.setID(c.id.Node)
	c.setClusterID(c.id.Cluster)
	c.self = c.called(c.opt.Self)
	c.slotMap = slots.NewControl(onMap, c.opt.Fatal)
}

// ID returns the node's ID, 40 hexadecimal digits. It gets another one when it gives up its data to join others.
func (c *core) ID() string { return *c.nodeID.Load() }

// Self returns the node as it presents itself.
func (c *core) Self() slots.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.self
}

// present has the node present itself in another way from now on, and returns how it did before.
func (c *core) present(self slots.Node) (before slots.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before, c.self = c.self, self
	return before
}

// Map returns the newest committed slot map this node knows. In plain mode it
// is empty.
func (c *core) Map() *slots.Map { return c.slotMap.Map() }

// resetMap forgets the slot map. The control group must be closed.
func (c *core) resetMap() { c.slotMap.Reset() }

// Level returns the feature level in force.
func (c *core) Level() rules.Level { return rules.Level(c.level.Load()) }

// clusterMode reports whether hash slots are visible to clients.
func (c *core) clusterMode() bool { return c.opt.Cluster && !c.opt.Plain }

// clustered reports whether this node is one of several, or meant to be. A node alone in plain mode becomes that while it
// runs: see grow.go.
func (c *core) clustered() bool { return c.several.Load() }

// setClustered records that the node is no longer standalone. Mux must be open.
func (c *core) setClustered() { c.several.Store(true) }

// oneServer reports whether this node is one of several that look like one server: plain mode on several nodes.
func (c *core) oneServer() bool { return c.clustered() && !c.clusterMode() }

// divides reports whether keys are divided among groups: in cluster mode, and where a server in plain mode has several.
func (c *core) divides() bool { return c.clusterMode() || c.Map().Sharded() }

// isFirst reports whether a group is the one that a server in plain mode begins with. All its nodes have a replica of it, and who leads
// it is the server's master. Other groups have their replicas and leaders as in cluster mode.
func (c *core) isFirst(group uint32) bool { return !c.clusterMode() && group == plainGroup }

// Groups returns the data groups with a replica here, by ID.
func (c *core) Groups() map[uint32]*store.Group { return c.table.Load().byID }

// local returns this node's replica of the slot's group, or nil.
func (c *core) local(slot int) *store.Group {
	if !c.divides() {
		return c.Groups()[plainGroup]
	}
	return c.table.Load().group(c.Map().Slots[slot])
}

// Control returns the replica of the control group, or nil.
func (c *core) Control() *store.Replica { return c.control.Load() }

// replica returns the replica of any group here, the control group included.
func (c *core) replica(group uint32) *store.Replica {
	if group == controlGroup {
		return c.Control()
	}
	if g := c.Groups()[group]; g != nil {
		return g.Replica
	}
	if w := c.witnessReplica(); w != nil && group == plainGroup {
		return w.Replica
	}
	return nil
}

// groupTable holds the data groups with a replica here.
type groupTable struct {
	byID map[uint32]*store.Group
	few  []*store.Group // all of them, if they aren't many: each command looks for its own
}

// fewGroups is up to how many a list is quicker than a map.
const fewGroups = 8

func newGroupTable(groups map[uint32]*store.Group) *groupTable {
	t := &groupTable{byID: groups}
	if len(groups) <= fewGroups {
		t.few = slices.Collect(maps.Values(groups))
	}
	return t
}

// group returns a group's replica here, or nil.
func (t *groupTable) group(id uint32) *store.Group {
	for _, g := range t.few {
		if g.ID() == id {
			return g
		}
	}
	return t.byID[id]
}

// poke wakes the reconcile loop, and has others look more often for a while.
func (c *core) poke() {
	c.Pace.Stir()
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// woken returns the channel on which the reconcile loop receives the signals of Wake.
func (c *core) woken() <-chan struct{} { return c.changed }

// call asks another node and decodes its JSON answer.
func (c *core) call(ctx context.Context, id, addr string, svc byte, req, answer any) error {
	return callBy(ctx, c.mux, id, addr, svc, req, answer)
}

// spawn runs f in a goroutine that Close waits for. Once the node is closed it returns false.
func (c *core) spawn(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.wg.Go(f)
	return true
}

// stay has Close wait until done is called. Once the node is closed ok is false.
func (c *core) stay() (done func(), ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, false
	}
	c.wg.Add(1)
	return c.wg.Done, true
}

// end has the node end: what it has spawned is over when it returns. False: somebody else has called it before.
func (c *core) end() bool {
	c.mu.Lock()
	before := c.closed
	c.closed = true
	c.mu.Unlock()
	if before {
		return false
	}
	close(c.closeStop)
	c.wg.Wait()
	return true
}

// stopping reports whether Close was called.
func (c *core) stopping() bool {
	select {
	case <-c.stop:
		return true
	default:
		return false
	}
}

// untilStop returns a context that ends when the node stops. cancel has to be called.
func (c *core) untilStop() (ctx context.Context, cancel context.CancelFunc) {
	ctx, cancel = context.WithCancel(context.Background())
	go func() { // Owned by the caller. Stops with ctx.
		select {
		case <-c.stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// pause waits, unless ctx ends or the node stops.
func (c *core) pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	case <-c.stop:
	}
}

// await looks every other moment whether something is so, until it is, ctx ends or the node stops.
func (c *core) await(ctx context.Context, so func() bool) {
	for !so() {
		select {
		case <-ctx.Done():
			return
		case <-c.stop:
			return
		case <-time.After(leaderPoll):
		}
	}
}

// alterMembership keeps others from changing to which cluster this node belongs, or whether it is one of several, until done is called:
// `defer n.alterMembership()()`.
func (c *core) alterMembership() (done func()) {
	c.growth.Lock()
	return c.growth.Unlock
}

// tryAlterMembership is alterMembership for who doesn't wait: ok is false while somebody else does.
func (c *core) tryAlterMembership() (done func(), ok bool) {
	if !c.growth.TryLock() {
		return nil, false
	}
	return c.growth.Unlock, true
}

// WhenClustered calls f as soon as this node is one of several, perhaps now.
func (c *core) WhenClustered(f func()) {
	c.mu.Lock()
	alone := !c.clustered()
	if alone {
		c.later = append(c.later, f)
	}
	c.mu.Unlock()
	if !alone {
		f()
	}
}

// nowClustered calls what has waited for this node to be one of several, which it is now.
func (c *core) nowClustered() {
	c.mu.Lock()
	waiting := c.later
	c.later = nil
	c.mu.Unlock()
	for _, f := range waiting {
		f()
	}
}

// meet completes the options of a node that was alone.
func (c *core) meet() error {
	if c.opt.Meet == nil {
		return errors.New("this node cannot connect to other nodes")
	}
	o := c.opt
	if err := c.opt.Meet(&o); err != nil {
		return err
	}
	if len(o.InitialNodes) == 0 || c.opt.Self != o.Self {
		o.InitialNodes = []Address{o.Self}
	}
	// One by one: the others are read all the time.
	c.opt.Self, c.opt.InitialNodes, c.opt.Network, c.opt.Protection = o.Self, o.InitialNodes, o.Network, o.Protection
	c.opt.Announced, c.opt.HostFor, c.opt.Endpoint = o.Announced, o.HostFor, o.Endpoint
	return nil
}
