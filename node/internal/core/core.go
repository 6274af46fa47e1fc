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
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/internal/ticks"
	"github.com/quorate/quorate/node/datadir"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// Core holds what all parts of a node share: its identity, the slot map, the peer connections, a
// view of the open replicas, and the shutdown signal. It has no reference to the node or to any
// part, so a part can be read and tested with only a Core and its own interfaces.
//
// State that only one part needs does not belong here. Changing the slot map requires a MapWriter,
// and opening or closing replicas requires Replicas.
//
// mu guards the fields in its block. It is held while the identity is written, so that an older
// identity never overwrites a newer one, but during no other blocking operation. Its holder must
// not acquire another lock. Replicas.mu is acquired before it.
type Core struct {
	Options Options // Read-only outside this package. See CompletePeerOptions.
	Log     hclog.Logger
	Disk    *store.Disk // Monitors the data directory; nil in a simulation.
	slotMap *slots.Control
	// Distinguishes this process from one that runs on a copy of its files.
	ProcessID string
	Mux       *peer.Mux       // Peer connections. Use it only after Clustered has returned true.
	changed   chan struct{}   // Wakes the reconcile loop.
	Pace      *ticks.Pace     // Slows down periodic checks while nothing changes.
	Stop      <-chan struct{} // Closed when shutdown begins.
	closeStop chan<- struct{} // The sending side of Stop.
	wg        sync.WaitGroup
	failures  FailureHandler // Nil in some tests.

	membershipMu simulated.Mutex // See LockMembership.

	mu     sync.Mutex
	id     *datadir.Identity // See Identity and UpdateIdentity.
	self   slots.Node
	closed bool
	later  []func() // See WhenClustered.

	// These fields are read without a lock.
	nodeID      atomic.Pointer[string] // See ID.
	clusterID   atomic.Pointer[string] // See AdvertisedCluster.
	several     atomic.Bool            // See Clustered.
	level       atomic.Int64           // See Level.
	tolerated   atomic.Int64           // See SetFailoverTimeout.
	table       atomic.Pointer[groupTable]
	control     atomic.Pointer[store.Replica] // Nil until this node belongs to a cluster.
	witness     atomic.Pointer[store.Witness] // Nil unless this node is a witness.
	removedKey  atomic.Pointer[string]        // The MembershipKey that was removed, or nil.
	superseded  atomic.Pointer[Supersession]  // See SupersededBy.
	joinFailure atomic.Pointer[string]        // See JoinFailure.

	reservations sync.Map // A *remoteReservation for each memoryRequest.ID.
	silentSince  sync.Map // For each node that has failed isAlive, its Mux.Heard at that time.
}

// NewCore returns a Core. Call LoadIdentity and then Initialize before using it.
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

// ID returns the node's ID, 40 hexadecimal digits. The ID changes when the node discards its data
// to join another cluster.
func (c *Core) ID() string { return *c.nodeID.Load() }

// Self returns the node's advertised description.
func (c *Core) Self() slots.Node {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.self
}

// SetSelf replaces the node's advertised description and returns the previous one.
func (c *Core) SetSelf(self slots.Node) (before slots.Node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before, c.self = c.self, self
	return before
}

// Map returns the newest committed slot map that this node knows. It is empty on a standalone node.
func (c *Core) Map() *slots.Map { return c.slotMap.Map() }

// ResetMap forgets the slot map. The control group must be closed.
func (c *Core) ResetMap() { c.slotMap.Reset() }

// Level returns the active feature level.
func (c *Core) Level() rules.Level { return rules.Level(c.level.Load()) }

// ClusterMode reports whether hash slots are visible to clients.
func (c *Core) ClusterMode() bool { return c.Options.Cluster && !c.Options.Plain }

// Clustered reports whether this node belongs to a cluster or is configured to. A standalone node
// can become clustered while it runs.
func (c *Core) Clustered() bool { return c.several.Load() }

// SetClustered records that the node is no longer standalone. Mux must be open.
func (c *Core) SetClustered() { c.several.Store(true) }

// PlainCluster reports whether this node is clustered in plain mode, where all nodes appear as one
// server.
func (c *Core) PlainCluster() bool { return c.Clustered() && !c.ClusterMode() }

// Sharded reports whether keys are routed by slot: in cluster mode, or in plain mode with several
// shards.
func (c *Core) Sharded() bool { return c.ClusterMode() || c.Map().Sharded() }

// IsFirstShard reports whether group is the initial shard of a plain-mode server. Every node has a
// replica of that shard, and its leader is the server's primary. Other shards are placed as in
// cluster mode.
func (c *Core) IsFirstShard(group uint32) bool { return !c.ClusterMode() && group == PlainGroup }

// Groups returns the local replicas of shards, by group ID. The caller must not modify the map.
func (c *Core) Groups() map[uint32]*store.Group { return c.table.Load().byID }

// GroupOfSlot returns this node's replica of the slot's group, or nil.
func (c *Core) GroupOfSlot(slot int) *store.Group {
	if !c.Sharded() {
		return c.Groups()[PlainGroup]
	}
	return c.table.Load().group(c.Map().Slots[slot])
}

// Control returns the replica of the control group, or nil. That Raft group stores the slot map,
// the ACL users and the cluster-wide settings.
func (c *Core) Control() *store.Replica { return c.control.Load() }

// Replica returns the local replica of any group, including the control group, or nil.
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

// groupTable is an immutable index of the local shard replicas.
type groupTable struct {
	byID map[uint32]*store.Group
	// All replicas, if there are at most fewGroups. Every command does this lookup.
	few []*store.Group
}

// fewGroups is the largest size at which a linear search beats a map.
const fewGroups = 8

func newGroupTable(groups map[uint32]*store.Group) *groupTable {
	t := &groupTable{byID: groups}
	if len(groups) <= fewGroups {
		t.few = slices.Collect(maps.Values(groups))
	}
	return t
}

// group returns the local replica of a shard, or nil.
func (t *groupTable) group(id uint32) *store.Group {
	for _, g := range t.few {
		if g.ID() == id {
			return g
		}
	}
	return t.byID[id]
}

// Wake triggers the reconcile loop and temporarily speeds up other periodic checks.
func (c *Core) Wake() {
	c.Pace.Stir()
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// Woken returns the channel on which the reconcile loop receives the signals of Wake.
func (c *Core) Woken() <-chan struct{} { return c.changed }

// Call sends a JSON request to another node and decodes the response.
func (c *Core) Call(ctx context.Context, id, addr string, svc byte, req, answer any) error {
	return CallJSON(ctx, c.Mux, id, addr, svc, req, answer)
}

// Spawn runs f in a goroutine that shutdown waits for. It returns false if shutdown has begun.
func (c *Core) Spawn(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.wg.Go(f)
	return true
}

// DelayClose makes shutdown wait until done is called. It returns false if shutdown has begun.
func (c *Core) DelayClose() (done func(), ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, false
	}
	c.wg.Add(1)
	return c.wg.Done, true
}

// EndTasks closes Stop and waits for all spawned goroutines. It returns false if it was called
// before.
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

// Stopping reports whether shutdown has begun.
func (c *Core) Stopping() bool {
	select {
	case <-c.Stop:
		return true
	default:
		return false
	}
}

// StopContext returns a context that is cancelled at shutdown. The caller must call cancel.
func (c *Core) StopContext() (ctx context.Context, cancel context.CancelFunc) {
	ctx, cancel = context.WithCancel(context.Background())
	go func() { // Exits when ctx ends.
		select {
		case <-c.Stop:
			cancel()
		case <-ctx.Done():
		}
	}()
	return ctx, cancel
}

// Sleep waits for d and returns true. It returns false as soon as ctx ends or the node stops.
func (c *Core) Sleep(ctx context.Context, d time.Duration) bool {
	return retry.SleepOrStop(ctx, c.Stop, d)
}

// WaitUntil polls a condition until it holds, ctx ends or the node stops.
func (c *Core) WaitUntil(ctx context.Context, so func() bool) {
	for !so() {
		if !c.Sleep(ctx, LeaderPoll) {
			return
		}
	}
}

// LockMembership prevents other goroutines from changing which cluster this node belongs to, if
// any, until done is called.
func (c *Core) LockMembership() (done func()) {
	c.membershipMu.Lock()
	return c.membershipMu.Unlock
}

// TryLockMembership is like LockMembership, but returns false instead of waiting.
func (c *Core) TryLockMembership() (done func(), ok bool) {
	if !c.membershipMu.TryLock() {
		return nil, false
	}
	return c.membershipMu.Unlock, true
}

// WhenClustered calls f once the node is clustered, which may be immediately.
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

// RunClusteredHooks calls the functions that WhenClustered has deferred. The node must be
// clustered.
func (c *Core) RunClusteredHooks() {
	c.mu.Lock()
	waiting := c.later
	c.later = nil
	c.mu.Unlock()
	for _, f := range waiting {
		f()
	}
}

// CompletePeerOptions calls Options.Meet to fill in the peer options of a node that was standalone.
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
	// Assign only these fields, because the others are read concurrently.
	c.Options.Self, c.Options.InitialNodes, c.Options.Network, c.Options.Protection = o.Self, o.InitialNodes, o.Network, o.Protection
	c.Options.Announced, c.Options.HostFor, c.Options.Endpoint = o.Announced, o.HostFor, o.Endpoint
	return nil
}

// ErrStopping means that shutdown interrupted an operation.
var ErrStopping = errors.New("the node is stopping")

// PlainGroup is the ID of the first shard in plain mode, which is usually the only one.
const PlainGroup = slots.FirstGroup

// CallJSON sends a JSON request over mux and decodes the response, unless answer is nil.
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
