package store

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/deathwatch"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/store/fault"
)

// GroupOptions configure a shard's replica on this node.
type GroupOptions struct {
	Replica ReplicaOptions // FSM, OnLeader and OnFollower are set by OpenGroup
	Machine fsm.Options
	// Begun is the state that Files.Seed has written as the first snapshot. If it is nil, the state
	// is read from the files.
	Begun *fsm.Machine
	// Loading receives the progress of loading. It may be nil.
	Loading *Loading
	// Watch learns which entry is being applied. It may be nil.
	Watch *deathwatch.Watch

	MaxEntryBytes int // an entry is closed at this size; default 1 MiB
	// Gather is the longest wait for the clients of the previous entry to send more commands. The
	// default is 5 ms, and a negative value disables the wait.
	Gather time.Duration
	// SnapshotBytes is the log size that triggers a snapshot, unless the last snapshot was larger.
	// The default is 64 MiB.
	SnapshotBytes int64
	QueueBytes    int64 // limit for commands that wait for the log; default 64 MiB

	// Level returns the feature level of new entries. If it is nil, the first level is used.
	Level func() rules.Level

	// Wall returns the wall clock in Unix ms; the default is the system's.
	Wall func() int64

	// OnLeader is called before a new leader serves, to let it bring the
	// group's state up to date (slots, limits) through Propose.
	OnLeader   func(ctx context.Context, g *Group) error
	OnFollower func(g *Group)

	// OnPanic is called once, in its own goroutine, if a command panics while an entry is applied.
	// The group then stops answering. It must be closed, and reopened with that operation in
	// Machine.Skip.
	OnPanic func(g *Group, e *fsm.PanicError)

	// OnDiverged is called once, in its own goroutine, if an entry shows that this replica's state
	// differs from that of its proposer. The group then stops answering. If OnDiverged is nil, the
	// process exits.
	OnDiverged func(g *Group, e *fsm.DivergedError)

	// Paused, if set, reports whether CLIENT PAUSE is holding back writes. No keys are deleted by
	// expiry or eviction meanwhile, but expired keys are still hidden.
	Paused func() bool

	// Renewable, if set, reports whether a client's renewal would reach this primary through any
	// node. The lease clock stops while it would not. The answer may be up to maxAge old. It is
	// called for each entry while there are leases, with no lock held, and must not block.
	Renewable func(g *Group, maxAge time.Duration) bool

	// NotSaved, if set, reports whether writes are refused because the last RDB file
	// couldn't be written. It is asked for each entry.
	NotSaved func() bool
	// MinReplicas, if set, returns how many other replicas must have answered within lag for writes
	// to be accepted. Zero disables the check.
	MinReplicas func() (n int, lag time.Duration)
	// OtherReplicas, if set, returns how many external replicas have answered within lag. They
	// count toward MinReplicas.
	OtherReplicas func(lag time.Duration) int

	// OnDebt, if set, is called on the primary after an entry has created key locks or pending
	// write-backs. It must not block.
	OnDebt func()
	// OnWriteBack, if set, is called on the primary after a write-back for which the transaction's node
	// waits. replies is for fsm.Delegation.Hear. It must not block.
	OnWriteBack func(node, id string, replies []byte)
	// OnGrowth, if set, is called on each replica when its data have grown while maxmemory is set.
	// It must not block.
	OnGrowth func()
	// SharedMemory, if set, makes commands wait while the node evicts keys.
	SharedMemory SharedMemory

	// ReserveAt reserves memory for a large command on other nodes, until release is called. If shard
	// is not zero, only the nodes that apply its log count. It may block, and may be nil.
	ReserveAt func(nodes []string, shard uint32, bytes int64) (release func(), ok bool)
	// ShortOfMemory returns one of the nodes that applies the shard's log and cannot store more data,
	// or "", and whether one has begun to use its reserve. It may block, and may be nil.
	ShortOfMemory func(nodes []string, shard uint32) (node string, inReserve bool)

	// SnapshotTurn, if set, is called before a large snapshot, and end after it. Unless force is set,
	// it may postpone the snapshot by returning false. It may block for a few seconds.
	SnapshotTurn func(g *Group, force bool) (end func(), ok bool)

	// AwaitDelivery, if set, waits until the messages, keyspace events and invalidations that this
	// node has caused have reached the other nodes. The wait must be bounded.
	AwaitDelivery func()

	Observer Observer // may be nil
	Feed     Feed     // may be nil

	// FeedsModules reports whether a consumer of Feed may have Redis's modules. Nil means yes.
	FeedsModules func() bool

	// Latency, if set, receives the duration of background work that may have delayed clients.
	Latency func(event LatencyEvent, took time.Duration)

	preloaded *preloaded // see Witness.Preload
}

// completeMachine fills in the machine options that the group provides.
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
	o.Machine.Spools = spoolsIn(o.Replica.Files, o.Replica.Disk)
	o.Machine.Loaded, o.Machine.Ahead = &o.Loading.LoadProgress, ahead
	o.Machine.Trace = o.Watch.Operation
}

// LatencyEvent is the name of an event in Redis's LATENCY command.
type LatencyEvent string

// The latency events that a shard reports.
const (
	Fork          LatencyEvent = "fork"           // a snapshot or an RDB file began
	ExpireCycle   LatencyEvent = "expire-cycle"   // an entry that only deletes expired keys
	EvictionCycle LatencyEvent = "eviction-cycle" // keys were chosen to be evicted
)

// latencyMonitor is GroupOptions.Latency. It may be nil.
type latencyMonitor func(event LatencyEvent, took time.Duration)

// since reports an event that began at start and has just ended.
func (report latencyMonitor) since(start time.Time, event LatencyEvent) {
	if report != nil {
		report(event, time.Since(start))
	}
}

// defaultSnapshotBytes is the default for GroupOptions.SnapshotBytes.
const defaultSnapshotBytes = 64 << 20

// Observer receives a shard's metrics. Its methods must return quickly.
type Observer interface {
	Entry(units, bytes int, commit time.Duration) // an entry was committed and applied
	Snapshot(took time.Duration, bytes int64, err error)
}

// Group is this node's replica of a shard. It turns batches of commands into log entries, applies
// them, and runs reads. All methods are safe for concurrent use.
type Group struct {
	*Replica
	shardState
	opt     GroupOptions
	log     hclog.Logger
	latency latencyMonitor
	origin  uint64 // see Origin

	pending []*proposal // the entries in flight whose clients wait, oldest first; guarded by mu
	left    int         // the number of other entries in flight (stuck.go); guarded by mu
	seq     uint64      // number of the last entry that was built; owned by proposeLoop

	// Used only while the group is being opened.
	begun      *fsm.Machine // a state that makes restoring the newest snapshot unnecessary
	restoreErr error        // why that snapshot could not be restored

	wg       sync.WaitGroup
	stopped  chan struct{}
	closing  simulated.Mutex
	closeErr error // result of the first Close

	// The parts. newGroup shows what each one depends on.
	Receipts   *fsm.Receipts
	Region     Region
	Eviction   Eviction
	Snapshots  Snapshots
	Startup    Startup
	Blocked    Blocked
	Comparison Comparison
	Search     Search
	Participant
	expiry       expiry
	leaseClock   leaseClock
	restorer     restorer
	captureNews  chan struct{}
	marks        rounds[Mark] // see FetchMark
	queue        queue
	proposing    simulated.Mutex // held while entries are built and committed; see Import
	building     atomic.Bool     // the proposer has passed awaitMajority
	throttle     backlogThrottle
	flight       flight
	gate         gate // holds back commands for slots that are being migrated
	applyWaiters applyWaiters
	notified     atomic.Uint64 // the index in the last call of Learn
	sizeEstimate sizeEstimate
	lastContacts lastContacts
	order        replayOrder
}

// OpenGroup starts a replica of a shard.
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
	o.MaxEntryBytes, o.SnapshotBytes = knob.EntryBytes.Of(o.MaxEntryBytes), knob.SnapshotBytes.Of64(o.SnapshotBytes)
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
	g := newGroup(o, machine)
	g.begun = begun
	if err := g.Startup.noteFiles(o.Replica.Files); err != nil {
		return nil, err
	}
	g.Search.applied(machine)
	g.gate.note(machine)
	g.Eviction.account(machine)
	g.sizeEstimate.noteSnapshot(g.newestSnapshotSize(), machine.Used()) // of o.Begun, if it was set
	if preloaded != nil {
		if err := g.adopt(preloaded); err != nil {
			return nil, err
		}
	}
	o.Replica.FSM, o.Replica.LeftOut = groupFSM{g}, fsm.LeftOut(o.Machine.Skip)
	o.Replica.OnLeader = g.onLeader
	o.Replica.OnFollower = g.onFollower
	// NewRaft restores the newest snapshot through g before it returns.
	replaying.Store(g, nil)
	r, err := OpenReplica(o.Replica)
	if err != nil || g.restoreErr != nil {
		replaying.Delete(g)
	}
	if g.restoreErr != nil {
		// The library's own error omits the cause.
		return nil, fmt.Errorf("cannot read the newest snapshot: %w", g.restoreErr)
	}
	if err != nil {
		return nil, err
	}
	g.Replica = r
	g.Startup.noteOpened()
	g.Participant.replica.Store(r)
	neighbors.Store(r, uint64(0))
	g.came()
	if o.Replica.Disk != nil {
		o.Replica.Disk.share(&g.sizeEstimate, true)
	}
	// Owned by Group. They stop when g.stopped closes; Close waits.
	g.wg.Go(g.proposeLoop)
	g.wg.Go(func() { g.Participant.loop(g.stopped) })
	g.wg.Go(func() { g.Eviction.evictLoop(g.stopped) })
	g.wg.Go(func() { g.expiry.run(g.stopped) })
	g.wg.Go(func() { g.leaseClock.run(g.stopped) })
	g.wg.Go(func() { g.restorer.run(g.stopped) })
	g.wg.Go(g.Snapshots.snapshotLoop)
	g.wg.Go(func() { r.repairLoop(g.stopped, g.Snapshots.Save) })
	g.wg.Go(func() { g.compactLoop(g.stopped) })
	g.wg.Go(func() { g.Search.maintain(g.stopped) })
	g.wg.Go(func() { g.Search.graphs.run(g.stopped) })
	if o.MinReplicas != nil {
		g.wg.Add(1)
		go g.replicaLoop()
	}
	return g, nil
}

// Close stops the replica. Batches in flight are answered with ErrUncertain,
// waiting ones with ErrClosed.
func (g *Group) Close() error {
	g.closing.Lock()
	defer g.closing.Unlock()
	select {
	case <-g.stopped:
		return g.closeErr
	default:
	}
	g.queue.close()
	g.endScripts()
	close(g.stopped)
	neighbors.Delete(g.Replica)
	replaying.Delete(g)
	g.closeErr = g.Replica.Close()
	g.wg.Wait()
	g.opt.Watch.Close()
	g.Eviction.used.Store(0)
	g.Eviction.report(0)
	g.sizes.note(0)
	if d := g.opt.Replica.Disk; d != nil {
		d.share(&g.sizeEstimate, false)
	}
	g.Blocked.waiters.Drop(fsm.Deposed)
	g.came()
	return g.closeErr
}

// Closed returns a channel that is closed when Close is called.
func (g *Group) Closed() <-chan struct{} { return g.stopped }

// ID returns the shard's number. Unlike Replica.ID, it works while the replica is being opened,
// when entries may already be applied.
func (g *Group) ID() uint32 { return g.opt.Replica.Group }

func (g *Group) onLeader(ctx context.Context, term uint64) error {
	// Forget the times of reads as a follower. They promise nothing, because any other node could
	// have been elected. If this node's clock was ahead, the shard's time would jump forward and
	// then stand still.
	g.readTime.Store(0)
	g.Limit(Enough) // Only a leader is told of a shortage, so one from an earlier term may be over.
	g.mu.Lock()
	g.machine.Waiting.BreakWatches() // this node cannot know whether the keys changed
	g.mu.Unlock()
	g.countReplicas()
	if g.opt.OnLeader != nil {
		return g.opt.OnLeader(ctx, g)
	}
	return nil
}

func (g *Group) onFollower() {
	g.endScripts() // a script may hold the lock
	g.mu.Lock()
	g.machine.Waiting.BreakWatches()
	g.Blocked.waiters.Drop(fsm.Deposed)
	g.mu.Unlock()
	g.Participant.lookAgain()
	if g.opt.OnFollower != nil {
		g.opt.OnFollower(g)
	}
}

// Propose runs internal operations (fsm.Own, fsm.Limit) through the log. It works
// from the moment this replica has won an election, before it serves.
func (g *Group) Propose(u *fsm.Unit) error {
	defer g.awaitDelivery() // for example, the last events of migrated slots
	return g.propose(u)
}

// Origin returns the number that identifies this replica in the entries that it proposes. It
// changes when the replica is reopened.
func (g *Group) Origin() uint64 { return g.origin }

// CaptureNews signals, to one receiver, that the catalog has changed or captured changes await
// delivery.
func (g *Group) CaptureNews() <-chan struct{} { return g.captureNews }

// Watch adds keys to a session's watch. The keys' state is confirmed first, so
// that the session watches what its next reads will show.
func (g *Group) Watch(w *fsm.Watch, db int, keys [][]byte) error {
	if err := g.Confirm(); err != nil {
		return err
	}
	if err := g.Participant.awaitLent(db, keys); err != nil {
		return err
	}
	now, fits := g.now(), watchFits(keys)
	g.mu.Lock()
	defer g.mu.Unlock()
	if !fits {
		w.Break()
		return nil
	}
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
	g.Blocked.next() // a blocked client may have been queued behind the watch
}

// SetActiveExpire implements DEBUG SET-ACTIVE-EXPIRE, which turns the background deletion of
// expired keys on or off on this node.
func (g *Group) SetActiveExpire(on bool) { g.expiry.on.Store(on) }

// ResetStats resets the shard's statistics on this node.
func (g *Group) ResetStats() {
	g.Eviction.resetStats()
	g.View(func(m *fsm.Machine) {
		m.Stats.Hits.Store(0)
		m.Stats.Misses.Store(0)
		m.Stats.LoggedHits.Store(0)
		m.Stats.LoggedMisses.Store(0)
		m.Stats.Expired.Store(0)
		m.Stats.ExpiredFields.Store(0)
		m.Stats.LeasesGranted.Store(0)
		m.Stats.LeasesExpired.Store(0)
		m.Stats.FenceRejections.Store(0)
		m.Stats.CaptureEntries.Store(0)
		m.Stats.CaptureResets.Store(0)
		m.Stats.CaptureRejections.Store(0)
		m.Stats.Evicted.Store(0)
		m.Stats.LazyFreed.Store(0)
	})
}
