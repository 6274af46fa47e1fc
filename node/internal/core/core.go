package core

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// Core is what all parts of a node stand on: who it is, what it knows of its cluster, its links to other nodes, its replicas to look at, and
// its end. It has no way back to Node or to a part. So a part can be read, and tested, with the core and the few questions that it has
// for others, which its fields name.
//
// What only one part asks for isn't here. Who changes the slot map has a mapWriter, which is a core that can do that, and who opens or closes
// replicas has the replicas.
//
// mu guards what stands below it. It is held while the identity is written to the disk, so that no older one is written after a newer, and
// for nothing else that waits; who holds it asks for no other lock. replicas.mu comes before it.
type Core struct {
	Options   Options // as given, but for what a node alone learns when it meets others (Options.Meet)
	Log       hclog.Logger
	Disk      *store.Disk // the watch over the data directory; nil in a simulation
	slotMap   *slots.Control
	ProcessID string          // distinguishes this process from another one with a copy of its files
	Mux       *peer.Mux       // links to other nodes; not to be looked at before clustered says that there may be some
	changed   chan struct{}   // the map or a leadership changed: reconcile
	Pace      *ticks.Pace     // of what looks at nodes, leaders and the map: they have changed lately, or not
	Stop      <-chan struct{} // closed when the node's end begins
	closeStop chan<- struct{} // The sending side of Stop.
	wg        sync.WaitGroup

	membershipMu sync.Mutex // see alterMembership

	mu     sync.Mutex
	id     *datadir.Identity // see identity and update
	self   slots.Node
	closed bool
	later  []func() // see WhenClustered

	// For reading without a lock.
	nodeID     atomic.Pointer[string] // see ID
	clusterID  atomic.Pointer[string] // by which other nodes know this one; "" before it belongs to a cluster
	several    atomic.Bool            // see clustered
	level      atomic.Int64           // see Level
	tolerated  atomic.Int64           // see Health.Tolerate
	table      atomic.Pointer[groupTable]
	control    atomic.Pointer[store.Replica] // nil until this node belongs to a cluster
	witness    atomic.Pointer[store.Witness] // of the one group of plain mode; nil unless this node is one
	expelled   atomic.Pointer[string]        // membership of this node when it was removed from its cluster; nil: never
	superseded atomic.Pointer[Supersession]  // who serves instead of this node; nil: nobody
	waiting    atomic.Pointer[string]        // why the last attempt to form or join a cluster failed
}

// NewCore returns the core of a node that has yet to read its identity.
func NewCore(o Options) *Core {
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	stop := make(chan struct{})
	c := &Core{Options: o, Log: o.Logger, ProcessID: datadir.NewID(),
		changed: make(chan struct{}, 1), Pace: &ticks.Pace{}, Stop: stop, closeStop: stop}
	c.table.Store(newGroupTable(nil))
	return c
}

// LoadIdentity reads the node's identity from the data directory, or creates it for a new node.
func (c *Core) LoadIdentity(mode string) (err error) {
	c.id, err = datadir.LoadIdentity(c.Options.Dir, mode, c.Log)
	return err
}

// Initialize derives the core's state from the loaded identity. It must be called before any other
// goroutine uses the core. onMap is called with each new slot map.
func (c *Core) Initialize(onMap func(*slots.Map)) {
	c.several.Store(c.Options.Cluster || c.id.Cluster != "")
	c.level.Store(int64(c.id.Version))
	c.SetID(c.id.Node)
	c.SetClusterID(c.id.Cluster)
	c.self = c.SelfAt(c.Options.Self)
	c.slotMap = slots.NewControl(onMap, c.Options.Fatal)
}

// ID returns the node's ID, 40 hexadecimal digits. It gets another one when it gives up its data to join others.
func (c *Core) ID() string { return *c.nodeID.Load() }

// Self returns the node as it presents itself.
func (c *Core) Self() slots.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.self
}

// SetSelf has the node present itself in another way from now on, and returns how it did before.
func (c *Core) SetSelf(self slots.Node) (before slots.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before, c.self = c.self, self
	return before
}

// Map returns the newest committed slot map this node knows. In plain mode it
// is empty.
func (c *Core) Map() *slots.Map { return c.slotMap.Map() }

// ResetMap forgets the slot map. The control group must be closed.
func (c *Core) ResetMap() { c.slotMap.Reset() }

// Level returns the feature level in force.
func (c *Core) Level() rules.Level { return rules.Level(c.level.Load()) }

// ClusterMode reports whether hash slots are visible to clients.
func (c *Core) ClusterMode() bool { return c.Options.Cluster && !c.Options.Plain }

// Clustered reports whether this node is one of several, or meant to be. A node alone in plain mode becomes that while it
// runs: see grow.go.
func (c *Core) Clustered() bool { return c.several.Load() }

// SetClustered records that the node is no longer standalone. Mux must be open.
func (c *Core) SetClustered() { c.several.Store(true) }

// PlainCluster reports whether this node is one of several that look like one server: plain mode on several nodes.
func (c *Core) PlainCluster() bool { return c.Clustered() && !c.ClusterMode() }

// Sharded reports whether keys are divided among groups: in cluster mode, and where a server in plain mode has several.
func (c *Core) Sharded() bool { return c.ClusterMode() || c.Map().Sharded() }

// IsFirstShard reports whether a group is the one that a server in plain mode begins with. All its nodes have a replica of it, and who leads
// it is the server's master. Other groups have their replicas and leaders as in cluster mode.
func (c *Core) IsFirstShard(group uint32) bool { return !c.ClusterMode() && group == PlainGroup }

// Groups returns the data groups with a replica here, by ID.
func (c *Core) Groups() map[uint32]*store.Group { return c.table.Load().byID }

// GroupOfSlot returns this node's replica of the slot's group, or nil.
func (c *Core) GroupOfSlot(slot int) *store.Group {
	if !c.Sharded() {
		return c.Groups()[PlainGroup]
	}
	return c.table.Load().group(c.Map().Slots[slot])
}

// Control returns the replica of the control group, or nil.
func (c *Core) Control() *store.Replica { return c.control.Load() }

// Replica returns the replica of any group here, the control group included.
func (c *Core) Replica(group uint32) *store.Replica {
	if group == ControlGroup {
		return c.Control()
	}
	if g := c.Groups()[group]; g != nil {
		return g.Replica
	}
	if w := c.WitnessReplica(); w != nil && group == PlainGroup {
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

// Wake wakes the reconcile loop, and has others look more often for a while.
func (c *Core) Wake() {
	c.Pace.Stir()
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// Woken returns the channel on which the reconcile loop receives the signals of Wake.
func (c *Core) Woken() <-chan struct{} { return c.changed }

// Call asks another node and decodes its JSON answer.
func (c *Core) Call(ctx context.Context, id, addr string, svc byte, req, answer any) error {
	return CallJSON(ctx, c.Mux, id, addr, svc, req, answer)
}

// Spawn runs f in a goroutine that Close waits for. Once the node is closed it returns false.
func (c *Core) Spawn(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.wg.Go(f)
	return true
}

// DelayClose has Close wait until done is called. Once the node is closed ok is false.
func (c *Core) DelayClose() (done func(), ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, false
	}
	c.wg.Add(1)
	return c.wg.Done, true
}

// EndTasks has the node end: what it has spawned is over when it returns. False: somebody else has called it before.
func (c *Core) EndTasks() bool {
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

// Stopping reports whether Close was called.
func (c *Core) Stopping() bool {
	select {
	case <-c.Stop:
		return true
	default:
		return false
	}
}

// StopContext returns a context that ends when the node stops. cancel has to be called.
func (c *Core) StopContext() (ctx context.Context, cancel context.CancelFunc) {
	ctx, cancel = context.WithCancel(context.Background())
	go func() { // Owned by the caller. Stops with ctx.
		select {
		case <-c.Stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// Sleep waits, unless ctx ends or the node stops.
func (c *Core) Sleep(ctx context.Context, d time.Duration) bool {
	return retry.SleepOrStop(ctx, c.Stop, d)
}

// WaitUntil looks every other moment whether something is so, until it is, ctx ends or the node stops.
func (c *Core) WaitUntil(ctx context.Context, so func() bool) {
	for !so() {
		if !c.Sleep(ctx, LeaderPoll) {
			return
		}
	}
}

// LockMembership keeps others from changing to which cluster this node belongs, or whether it is one of several, until done is called:
// `defer n.alterMembership()()`.
func (c *Core) LockMembership() (done func()) {
	c.membershipMu.Lock()
	return c.membershipMu.Unlock
}

// TryLockMembership is alterMembership for who doesn't wait: ok is false while somebody else does.
func (c *Core) TryLockMembership() (done func(), ok bool) {
	if !c.membershipMu.TryLock() {
		return nil, false
	}
	return c.membershipMu.Unlock, true
}

// WhenClustered calls f as soon as this node is one of several, perhaps now.
func (c *Core) WhenClustered(f func()) {
	c.mu.Lock()
	alone := !c.Clustered()
	if alone {
		c.later = append(c.later, f)
	}
	c.mu.Unlock()
	if !alone {
		f()
	}
}

// RunClusteredHooks calls what has waited for this node to be one of several, which it is now.
func (c *Core) RunClusteredHooks() {
	c.mu.Lock()
	waiting := c.later
	c.later = nil
	c.mu.Unlock()
	for _, f := range waiting {
		f()
	}
}

// CompletePeerOptions completes the options of a node that was alone.
func (c *Core) CompletePeerOptions() error {
	if c.Options.Meet == nil {
		return errors.New("this node cannot connect to other nodes")
	}
	o := c.Options
	if err := c.Options.Meet(&o); err != nil {
		return err
	}
	if len(o.InitialNodes) == 0 || c.Options.Self != o.Self {
		o.InitialNodes = []Address{o.Self}
	}
	// One by one: the others are read all the time.
	c.Options.Self, c.Options.InitialNodes, c.Options.Network, c.Options.Protection = o.Self, o.InitialNodes, o.Network, o.Protection
	c.Options.Announced, c.Options.HostFor, c.Options.Endpoint = o.Announced, o.HostFor, o.Endpoint
	return nil
}

var ErrStopping = errors.New("the node is stopping")

// PlainGroup is the number of the group that plain mode begins with, mostly the only one.
const PlainGroup = slots.FirstGroup

func CallJSON(ctx context.Context, mux *peer.Mux, id, addr string, svc byte, req, answer any) error {
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	b, err := mux.Call(ctx, id, addr, svc, body)
	if err != nil || answer == nil {
		return err
	}
	if err := json.Unmarshal(b, answer); err != nil {
		return fmt.Errorf("answer of %s: %w", addr, err)
	}
	return nil
}

// LogScript writes a message of redis.log, or a warning about a script, to the node's log.
func (c *Core) LogScript(level int, text string) {
	levels := [...]hclog.Level{hclog.Trace, hclog.Debug, hclog.Info, hclog.Warn}
	c.Log.Log(levels[level], "script", "message", hclog.Quote(text))
}
