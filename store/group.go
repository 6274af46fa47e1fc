package store

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store/fault"
)

// GroupOptions configure a data group's replica on this node.
type GroupOptions struct {
	Replica ReplicaOptions // FSM, OnLeader and OnFollower are set by OpenGroup
	Machine fsm.Options
	// Begun is the state that Files.Seed has written as the first snapshot; nil: there
	// is none, or it is read from the files.
	Begun *fsm.Machine
	// Loading records how far the group has got with loading; nil: nobody looks.
	Loading *Loading

	MaxEntryBytes int           // an entry is closed at this size; default 1 MiB
	Gather        time.Duration // longest wait for the clients of the last entry; default 5 ms, negative: none
	SnapshotBytes int64         // size of the log that triggers a snapshot, if the last one wasn't larger; default 64 MiB
	QueueBytes    int64         // commands that may wait for the log; default 64 MiB

	// Level returns the feature level by which new entries are applied; nil: the first.
	Level func() rules.Level

	// Wall returns the wall clock in Unix ms; the default is the system's.
	Wall func() int64

	// OnLeader is called before a new leader serves, to let it bring the
	// group's state up to date (slots, limits) through Propose.
	OnLeader   func(ctx context.Context, g *Group) error
	OnFollower func(g *Group)

	// OnPanic is called, in its own goroutine and once, when a command has
	// panicked while an entry was applied. The group answers nothing any more:
	// it must be closed and opened again with the step in Machine.Skip.
	OnPanic func(g *Group, e *fsm.PanicError)

	// OnDiverged is called, in its own goroutine and once, when an entry has shown that this replica's state isn't that of the one which
	// proposed it. The group answers nothing any more. nil: the process ends.
	OnDiverged func(g *Group, e *fsm.DivergedError)

	// Paused, if set, reports whether clients' writes are held back (CLIENT PAUSE):
	// nothing is expired or evicted then. Expired keys aren't shown, though.
	Paused func() bool

	// NotSaved, if set, reports whether writes are refused because the last RDB file
	// couldn't be written. It is asked for each entry.
	NotSaved func() bool
	// MinReplicas, if set, returns how many other replicas must have answered
	// within which time for writes to be taken; 0: it doesn't matter.
	MinReplicas func() (n int, lag time.Duration)
	// OtherReplicas returns how many replicas outside of the group count for MinReplicas, by when they were heard last; nil: none.
	OtherReplicas func(lag time.Duration) int

	// OnDebt, if set, is called on the leader right after an entry has made debts or loans; it must not block.
	OnDebt func()
	// OnGrowth, if set, is called on each replica when its data have grown while maxmemory is set; it must not block.
	OnGrowth func()

	// AwaitDelivery, if set, waits until the messages, keyspace events and invalidations that this
	// node has caused have reached the other nodes. The wait must be bounded.
	AwaitDelivery func()

	Observer Observer // may be nil
	Feed     Feed     // may be nil

	// Latency gets the time that clients may have waited for what no client has asked for; nil: nobody does.
	Latency func(event LatencyEvent, took time.Duration)

	preloaded *preloaded // see Witness.Preload
}

// completeMachine gives the machine's options what a group adds to them.
func (o *GroupOptions) completeMachine() {
	if o.Machine.Running == nil {
		o.Machine.Running = &fsm.Running{}
	}
	if o.Loading == nil {
		o.Loading = &Loading{}
	}
	if o.Wall == nil {
		o.Wall = func() int64 { return fault.Clock(time.Now().UnixMilli()) }
	}
	wall := o.Wall
	o.Machine.Micros = func() int64 { return microsWithin(wall()) }
	o.Machine.Loaded, o.Machine.Ahead = &o.Loading.LoadProgress, ahead
}

// LatencyEvent is what Redis's LATENCY calls such a thing.
type LatencyEvent string

// What happens here under those names.
const (
	Fork          LatencyEvent = "fork"           // a snapshot or an RDB file began
	ExpireCycle   LatencyEvent = "expire-cycle"   // an entry that only deletes expired keys
	EvictionCycle LatencyEvent = "eviction-cycle" // keys were chosen to be evicted
)

// since reports how long something has taken.
func (g *Group) since(start time.Time, event LatencyEvent) {
	if g.opt.Latency != nil {
		g.opt.Latency(event, time.Since(start))
	}
}

// defaultSnapshotBytes is how long a log may get where nothing is said.
const defaultSnapshotBytes = 64 << 20

// Observer hears what a group does, for metrics. Calls must be quick.
type Observer interface {
	Entry(units, bytes int, commit time.Duration) // an entry was committed and applied
	Snapshot(took time.Duration, bytes int64, err error)
}

// Group is a data group's replica: it makes entries of units, runs reads, and
// holds the machine. All methods are safe for concurrent use.
type Group struct {
	*Replica
	opt GroupOptions
	log hclog.Logger

	mu      sync.RWMutex // guards machine and pending
	machine *fsm.Machine
	pending *batch     // the entry in flight, until it was applied or given up
	stats   *fsm.Stats // likewise
	// unusable is why the machine must not be used, nil if it may: a command has
	// panicked (ErrNotLeader), or another state is being loaded (ErrLoading).
	unusable error

	queue    queue
	requests sync.Pool // of *request; of this group alone, as channels belong to one simulation
	origin   uint64

	following    atomic.Pointer[fsm.Following] // see Following
	follows      chan struct{}                 // see Follows; of one
	gate         gate                          // of clients' commands, in cluster mode
	applyWaiters applyWaiters

	Region Region

	readTime     atomic.Int64 // largest time at which a read was answered, Unix ms
	expiry       expiry
	logBytes     atomic.Int64 // applied since the last snapshot
	sizeEstimate sizeEstimate
	lastContacts lastContacts

	// Of the start: see loading.go.
	begun      *fsm.Machine // until its snapshot would be restored
	restoreErr error        // why that failed

	wg       sync.WaitGroup
	stopped  chan struct{}
	closing  sync.Once
	closeErr error // of the first Close

	// Each has state and methods of its own.
	Eviction   Eviction
	Snapshots  Snapshots
	Startup    Startup
	Blocked    Blocked
	Comparison Comparison
	Participant
}

// OpenGroup starts a replica of a data group.
func OpenGroup(o GroupOptions) (*Group, error) {
	if o.MaxEntryBytes == 0 {
		o.MaxEntryBytes = 1 << 20
	}
	if o.Gather == 0 {
		o.Gather = 5 * time.Millisecond
	}
	if o.SnapshotBytes == 0 {
		o.SnapshotBytes = defaultSnapshotBytes
	}
	if o.QueueBytes == 0 {
		o.QueueBytes = 64 << 20
	}
	if o.Level == nil {
		o.Level = func() rules.Level { return rules.First }
	}
	o.completeMachine()
	begun, preloaded := o.Begun, o.preloaded
	machine := begun
	if machine == nil {
		machine = fsm.New(o.Machine)
	}
	o.Begun, o.preloaded = nil, nil
	g := &Group{opt: o, log: o.Replica.Logger, machine: machine, stats: machine.Stats, origin: newOrigin(), stopped: make(chan struct{}),
		follows: make(chan struct{}, 1), begun: begun}
	g.connect()
	g.gate.turn = make(chan struct{}, 1)
	g.gate.needed.Store(o.Machine.Cluster || o.Machine.Shard)
	g.Blocked.waiters = machine.Waiting.Waiters()
	if err := g.Startup.noteFiles(); err != nil {
		return nil, err
	}
	g.requests.New = func() any { return &request{done: make(chan error, 1)} }
	g.queue.init(o.QueueBytes, func() bool { return g.Blocked.urgent() || g.Participant.look.Load() })
	g.Snapshots.snapshots.init()
	g.expiry.init(g)
	g.Eviction.account(machine)
	g.sizeEstimate.noteSnapshot(g.Startup.newestSize(), machine.Used()) // of the state that it has begun with, if it has
	g.Eviction.evict.init(newOrigin())
	if preloaded != nil {
		if err := g.Startup.adopt(preloaded); err != nil {
			return nil, err
		}
	}
	o.Replica.FSM = groupFSM{g}
	o.Replica.OnLeader = g.onLeader
	o.Replica.OnFollower = g.onFollower
	// NewRaft restores the newest snapshot through g before it returns.
	r, err := OpenReplica(o.Replica)
	if g.restoreErr != nil {
		return nil, fmt.Errorf("cannot read the newest snapshot: %w", g.restoreErr) // the library hides why
	}
	if err != nil {
		return nil, err
	}
	g.Replica = r
	g.Participant.replica.Store(r)
	g.came()
	if o.Replica.Disk != nil {
		o.Replica.Disk.share(&g.sizeEstimate, true)
	}
	// Owned by Group. They stop when g.stopped closes; Close waits.
	g.wg.Add(5)
	go (&proposer{g: g}).run()
	go g.Participant.loop()
	go g.Eviction.evictLoop()
	go g.expiry.run()
	go g.Snapshots.snapshotLoop()
	if o.MinReplicas != nil {
		g.wg.Add(1)
		go g.replicaLoop()
	}
	return g, nil
}

// Close stops the replica. Units in flight are answered with ErrUncertain,
// waiting ones with ErrClosed.
func (g *Group) Close() error {
	g.closing.Do(func() {
		g.queue.close()
		g.endScripts()
		close(g.stopped)
		g.closeErr = g.Replica.Close()
		g.wg.Wait()
		if d := g.opt.Replica.Disk; d != nil {
			d.share(&g.sizeEstimate, false)
		}
		g.Blocked.waiters.Drop(fsm.Deposed)
		g.came()
	})
	return g.closeErr
}

// Closed is closed when the replica is.
func (g *Group) Closed() <-chan struct{} { return g.stopped }

// ID returns the number of the group. It is known before the replica is: entries may be
// applied while it is being opened.
func (g *Group) ID() uint32 { return g.opt.Replica.Group }

func (g *Group) onLeader(ctx context.Context, term uint64) error {
	// What this node's clock said while it followed binds nobody, as any other node might have been elected. If that was ahead, the group's time would
	// jump there and stand still.
	g.readTime.Store(0)
	g.mu.Lock()
	g.machine.Waiting.BreakWatches() // touched or not: this node did not see
	g.mu.Unlock()
	if g.opt.OnLeader != nil {
		return g.opt.OnLeader(ctx, g)
	}
	return nil
}

func (g *Group) onFollower() {
	g.endScripts() // one may hold the lock
	g.mu.Lock()
	g.machine.Waiting.BreakWatches()
	g.Blocked.waiters.Drop(fsm.Deposed)
	g.mu.Unlock()
	g.Participant.lookAgain()
	if g.opt.OnFollower != nil {
		g.opt.OnFollower(g)
	}
}

// Propose runs internal steps (fsm.Own, fsm.Limit) through the log. It works
// from the moment this replica has won an election, before it serves.
func (g *Group) Propose(u *fsm.Unit) error {
	defer g.awaitDelivery() // such as the last events of slots that leave
	return g.propose(u)
}

// Origin returns what names this replica, as long as it is open, in the entries that it proposes.
func (g *Group) Origin() uint64 { return g.origin }

// View calls f with the machine, which f must only read. The state is as of
// some moment now; Confirm first where it must be the newest.
func (g *Group) View(f func(*fsm.Machine)) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	f(g.machine)
}

// usable returns what f says of the machine, false if that must not be used. f must only read.
func (g *Group) usable(f func(*fsm.Machine) bool) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.unusable == nil && f(g.machine)
}

// change calls f while nobody else has the machine.
func (g *Group) change(f func(*fsm.Machine)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f(g.machine)
}

// Watch adds keys to a session's watch. The keys' state is confirmed first, so
// that the session watches what its next reads will show.
func (g *Group) Watch(w *fsm.Watch, db int, keys [][]byte) error {
	if err := g.Confirm(); err != nil {
		return err
	}
	if err := g.Participant.awaitLent(db, keys); err != nil {
		return err
	}
	now := g.now()
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, k := range keys {
		g.machine.Waiting.Watch(w, db, k, now)
		if g.machine.Strayed(k) {
			w.Break()
		}
	}
	return nil
}

// Unwatch forgets a session's watch.
func (g *Group) Unwatch(w *fsm.Watch) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.machine.Waiting.Unwatch(w)
	g.Blocked.next() // somebody may have stood behind it
}

// SetActiveExpire turns the deletion of expired keys that nobody asks for on
// or off on this node: DEBUG SET-ACTIVE-EXPIRE.
func (g *Group) SetActiveExpire(on bool) { g.expiry.on.Store(on) }

// now is the wall clock, never before a time that a read has seen.
func (g *Group) now() int64 {
	now := g.opt.Wall()
	for {
		seen := g.readTime.Load()
		if seen >= now {
			return seen
		}
		if g.readTime.CompareAndSwap(seen, now) {
			return now
		}
	}
}

// microsWithin refines a time in Unix milliseconds that was just read to microseconds. The result
// stays within that millisecond, because a shard's time can differ from the system clock.
func microsWithin(ms int64) int64 {
	return min(max(time.Now().UnixMicro(), ms*1000), ms*1000+999)
}

// groupFSM adapts a group to hashicorp/raft. Its methods run on the library's
// one goroutine for the state machine.
type groupFSM struct{ g *Group }

// Apply implements raft.FSM.
func (f groupFSM) Apply(l *raft.Log) any {
	g := f.g
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.unusable != nil || l.Index <= g.machine.Index() {
		return nil // or in the snapshot already
	}
	var units []*fsm.Unit
	b := g.pending
	if b != nil && b.isEntry(l.Data) {
		units = b.units
	}
	if !g.Startup.pastLog && l.Index > g.Startup.replayTo {
		g.Startup.pastLog, g.Startup.logChanges = true, g.stats.Changes.Load()
	}
	g.record()
	if err := g.machine.Apply(l.Index, l.Data, units); err != nil {
		g.stopApplying(err)
		return err
	}
	defer g.applyWaiters.notify()
	g.Comparison.sumAfter(l.Index, l.Data)
	g.noteFollowing(g.machine)
	noteRegion(g, g.machine)
	g.expiry.note(g.machine)
	sealed, _ := g.machine.Transfer.Sealed()
	g.gate.seal(sealed)
	if owned, _ := g.machine.Owned(); owned != nil && !g.gate.needed.Load() {
		g.gate.needed.Store(true)
	}
	g.publish()
	g.Eviction.account(g.machine)
	g.Participant.applied(g.machine)
	if units != nil {
		b.applied = true
		if g.Serving() == 0 {
			g.Blocked.waiters.Drop(fsm.Deposed) // onFollower may be through
		}
	}
	if g.Blocked.waiters.Due() {
		g.queue.signal()
	}
	g.expiry.sweepWaited()
	g.logBytes.Add(int64(len(l.Data)) + 64)
	g.Snapshots.logCount.Add(1)
	return nil
}

// stopApplying ends what can't go on: the process, or, after a panic of a
// command or where others can bring it up to date, this group until it is opened again.
func (g *Group) stopApplying(err error) {
	var p *fsm.PanicError
	var d *fsm.DivergedError
	var then func()
	switch {
	case errors.As(err, &p) && g.opt.OnPanic != nil:
		then = func() { g.opt.OnPanic(g, p) }
	case errors.As(err, &d) && g.opt.OnDiverged != nil:
		then = func() { g.opt.OnDiverged(g, d) }
	default:
		g.fatal(fmt.Errorf("group %d: %w", g.opt.Replica.Group, err))
		return
	}
	g.unusable = ErrNotLeader
	g.lost()
	g.Blocked.waiters.Drop(fsm.Deposed)
	// Ends when OnPanic or OnDiverged does; its owner is whoever opened the group.
	go then()
}

// Snapshot implements raft.FSM.
func (f groupFSM) Snapshot() (raft.FSMSnapshot, error) {
	f.g.mu.Lock()
	defer f.g.mu.Unlock()
	if f.g.unusable != nil {
		return nil, errRebuilt
	}
	defer f.g.since(time.Now(), Fork)
	return &groupSnapshot{f.g, f.g.machine.BeginSnapshot().Plain(), f.g.machine.Used()}, nil
}

// fatal ends the process: this replica can't go on without diverging.
func (g *Group) fatal(err error) {
	if g.opt.Replica.Disk != nil {
		g.opt.Replica.Disk.fatal(err)
		return
	}
	panic(err)
}
