package store

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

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

// latencyMonitor is GroupOptions.Latency. It may be nil.
type latencyMonitor func(event LatencyEvent, took time.Duration)

// since reports an event that began at start and has just ended.
func (report latencyMonitor) since(start time.Time, event LatencyEvent) {
	if report != nil {
		report(event, time.Since(start))
	}
}

// defaultSnapshotBytes is how long a log may get where nothing is said.
const defaultSnapshotBytes = 64 << 20

// Observer hears what a group does, for metrics. Calls must be quick.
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

	pending *batch // the entry in flight, until it is applied or abandoned; guarded by mu
	seq     uint64 // number of the last entry that was built; owned by proposeLoop

	// Used only while the group is being opened.
	begun      *fsm.Machine // a state that makes restoring the newest snapshot unnecessary
	restoreErr error        // why that snapshot could not be restored

	wg       sync.WaitGroup
	stopped  chan struct{}
	closing  sync.Once
	closeErr error // result of the first Close

	// The parts. newGroup shows what each one depends on.
	Region     Region
	Eviction   Eviction
	Snapshots  Snapshots
	Startup    Startup
	Blocked    Blocked
	Comparison Comparison
	Participant
	expiry       expiry
	queue        queue
	gate         gate // holds back commands for slots that are being migrated
	applyWaiters applyWaiters
	sizeEstimate sizeEstimate
	lastContacts lastContacts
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
	g := newGroup(o, machine)
	g.begun = begun
	if err := g.Startup.noteFiles(o.Replica.Files); err != nil {
		return nil, err
	}
	g.Eviction.account(machine)
	g.sizeEstimate.noteSnapshot(g.newestSnapshotSize(), machine.Used()) // of the state that it has begun with, if it has
	if preloaded != nil {
		if err := g.adopt(preloaded); err != nil {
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
	g.wg.Go(g.proposeLoop)
	g.wg.Go(func() { g.Participant.loop(g.stopped) })
	g.wg.Go(func() { g.Eviction.evictLoop(g.stopped) })
	g.wg.Go(func() { g.expiry.run(g.stopped) })
	g.wg.Go(g.Snapshots.snapshotLoop)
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

// ResetStats sets the counters of this process to zero.
func (g *Group) ResetStats() {
	g.Eviction.resetStats()
	g.View(func(m *fsm.Machine) {
		m.Stats.Hits.Store(0)
		m.Stats.Misses.Store(0)
		m.Stats.LoggedHits.Store(0)
		m.Stats.LoggedMisses.Store(0)
		m.Stats.Expired.Store(0)
		m.Stats.ExpiredFields.Store(0)
		m.Stats.Evicted.Store(0)
		m.Stats.LazyFreed.Store(0)
	})
}
