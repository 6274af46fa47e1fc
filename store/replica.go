package store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/raftaccess"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store/wal"
)

// Transport is what a replica needs of the network between nodes: Raft's
// messages for its group, and the question that confirms reads.
type Transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
	// SetHeartbeats installs what takes heartbeats that may bypass Raft's main
	// loop: see Heartbeats.
	SetHeartbeats(func(term uint64, leader raft.ServerID) (last uint64, ok bool))
	// AskStatus asks the replica of this group on another node how it stands.
	// answer is called once, from any goroutine, and doesn't block.
	AskStatus(id raft.ServerID, addr raft.ServerAddress, limit time.Duration, answer func(Status, error))
}

// Status is how a replica stands, as other nodes may ask.
type Status struct {
	Term      uint64 // current term
	LastIndex uint64 // of its log; 0 while it recovers, so that nobody gives it a vote or the leadership
	Applied   uint64 // last entry it has applied, which it holds on stable storage
	Promised  bool   // it takes part in no election for as long as it was asked: see lease.go
}

// ReplicaOptions configure a replica.
type ReplicaOptions struct {
	Group     uint32
	NodeID    string
	FSM       raft.FSM
	Files     *Files
	Disk      *Disk // nil: not watched (simulations)
	Transport Transport
	Logger    hclog.Logger

	// Timeout is the pace of elections, and of heartbeats, of which there are ten in it; the default is 300 ms. With less the
	// votes are split more often on a slow network, with more an election takes longer.
	Timeout time.Duration
	// Silence returns how long a leader may be silent until it is replaced, and a majority until the leader steps down. nil, or less
	// than that: twice Timeout. Shorter replaces a machine without power sooner, and mistakes a busy one for it.
	Silence func() time.Duration
	// Fast, if set, reports whether failures are detected sooner than Silence; see silence.go.
	Fast func() bool
	// Absent, if set, reports whether a node is disconnected or about to stop. Restarting, if set,
	// reports whether it is worth waiting for its process. See absent.go.
	Absent, Restarting func(node string) bool
	// PrepareTransfer, if set, is called before this leader hands over its role, and done afterwards.
	PrepareTransfer func(ctx context.Context) (done func(moved bool))
	// LeftOut lists the operations that are removed from entries before others get them. See fsm.LeaveOut.
	LeftOut []fsm.Poison
	// CacheBytes bounds the entries kept in memory; the default is 4 MiB.
	CacheBytes int

	// SnapshotEntries makes the library take a snapshot every so many entries;
	// 0 leaves it to the caller.
	SnapshotEntries uint64

	// Lease returns for how long a leader may answer reads alone (lease.go); nil or 0: it asks the others for each.
	Lease func() time.Duration
	// Clock returns the time since any moment, for leases; nil: the system's monotonic clock.
	Clock func() time.Duration

	// Witness reports whether a member only votes. It isn't given the leadership and counts as nobody's replica. nil: none does.
	Witness func(id raft.ServerID) bool
	// Successor reports whether a member ought to lead when the leader's process has ended. nil: any is as good as the others.
	Successor func(id raft.ServerID) bool

	// OnLeader is called in its own goroutine when the replica has become
	// leader and has applied everything earlier leaders committed. The
	// context ends with the leadership. The group serves only after it returns;
	// an error gives the leadership up.
	OnLeader func(ctx context.Context, term uint64) error
	// OnFollower is called when leadership has ended.
	OnFollower func()
	// OnLeaderKnown is called when another leader is known than before, or none. It must not block. nil: nobody wants to know.
	OnLeaderKnown func()
	// OnStalled, if set, is called repeatedly while this replica leads and lags. It must not block.
	OnStalled func(*Replica)
	// OnReplaced, if set, is called when a leader has taken over from the given node. It must not block.
	OnReplaced func(node string)
}

// Replica is one member of a Raft group on this node, whatever its state
// machine: files, elections, proposals, confirmation of reads, membership.
type Replica struct {
	group  uint32
	id     raft.ServerID
	raft   *raft.Raft
	timers *raftTimers
	files  *Files
	stable *voteStore
	trans  Transport
	votes  raft.WithPreVote // by which the library asks for votes
	log    hclog.Logger
	opt    ReplicaOptions
	notify chan bool

	raftStopped chan struct{} // closed after the library has shut down

	// serving is the term in which this replica leads and may serve, or 0.
	serving atomic.Uint64
	served  atomic.Uint64 // the last term in which serving was set
	commits committed
	begin   beginning
	logs    *overlapLog
	content []byte      // An empty buffer for withContent.
	gap     atomic.Bool // an entry was kept from the state machine

	progress    progress
	resignation resignation
	lastEntry   atomic.Pointer[time.Time] // see noteEntries

	reads    confirmations
	far      cachedDistance
	contacts contacts
	flows    *flows
	lease    lease
	stop     chan struct{}
	wg       sync.WaitGroup
	asking   asking
	couldNot time.Time   // when it last gave leadership away because it couldn't start to serve; of startServing, which runs once at a time
	changing atomic.Bool // a change of the members is under way

	recovering  atomic.Bool // see recovering.go
	leaderFound atomic.Bool // while it recovers: the leader of its term has answered
	doubted     atomic.Bool // see Doubt
}

// OpenReplica starts a replica on its files. A new group's first members are
// given to Bootstrap.
func OpenReplica(o ReplicaOptions) (*Replica, error) {
	if o.Timeout == 0 {
		o.Timeout = 300 * time.Millisecond
	}
	if o.CacheBytes == 0 {
		o.CacheBytes = knob.LogCache.Of(4 << 20)
	}
	if err := o.Files.check(o.Logger); err != nil {
		return nil, err
	}
	logs, stable := o.Files.Log, o.Files.Stable
	if o.Disk != nil {
		logs, stable = watchedLog{logs, o.Disk}, watchedStable{stable, o.Disk}
	}
	r := &Replica{group: o.Group, id: raft.ServerID(o.NodeID), files: o.Files, trans: o.Transport,
		log: o.Logger, opt: o, notify: make(chan bool, 16), stop: make(chan struct{})}
	r.resignation.next.Store(new(make(chan struct{})))
	if r.opt.Clock == nil {
		opened := time.Now()
		r.opt.Clock = func() time.Duration { return time.Since(opened) }
	}
	if err := r.readRecovering(); err != nil {
		return nil, err
	}
	if err := r.loadPromise(); err != nil {
		return nil, err
	}

	c := raft.DefaultConfig()
	c.LocalID = r.id
	pace := electionTime(o.Timeout, o.Files.writeTime)
	c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = pace, pace, pace
	c.CommitTimeout = min(50*time.Millisecond, o.Timeout/4)
	c.MaxAppendEntries = knob.EntriesPerRequest.Of(c.MaxAppendEntries) // It batches writes; flows have their own limits.
	c.NotifyCh = r.notify
	quiet := newRaftLog(o.Logger.Named("raft"), r.commits.address)
	c.Logger = quiet
	c.NoLegacyTelemetry = true
	// Snapshots are taken by the size of the log (Snapshots.snapshotLoop), not by
	// the library's count of entries.
	c.SnapshotInterval, c.SnapshotThreshold = 24*time.Hour, 1<<62
	c.TrailingLogs = 1024
	if o.SnapshotEntries > 0 {
		c.SnapshotInterval, c.SnapshotThreshold = 30*time.Second, o.SnapshotEntries
	}
	// A removed replica waits as a follower until the map has its node
	// delete it: it must not disappear under its node's feet.
	c.ShutdownOnRemove = false

	r.logs = &overlapLog{logCache: newLogCache(logs, o.CacheBytes), began: r.begin.first.Store, applied: r.begin.applied.Load, leads: func() bool { return r.Serving() != 0 && r.Leading() }, stirs: func() { r.timers.stir() }}
	r.SetLeftOut(o.LeftOut)
	var err error
	out := flowTransport{recoveringTransport{boundTransport{signedTransport{o.Transport}, r}, r}, r}
	r.votes = out
	r.flows = newFlows(r)
	r.stable = &voteStore{StableStore: stable, unwritten: wakeChannel()}
	r.stable.took.Store(int64(o.Files.writeTime))
	r.raftStopped = make(chan struct{})
	incoming := &receiver{r: r, checked: make(chan raft.RPC), stop: r.raftStopped}
	r.raft, err = raft.NewRaft(c, gatedFSM{o.FSM, r}, backlogLog{endTrackingLog{r.logs, r}},
		boundVotes{recoveringVotes{r.stable, r}, r}, o.Files.Snapshots,
		receivingTransport{out, incoming.checked})
	if err != nil {
		return nil, fmt.Errorf("start raft of group %d: %w", o.Group, err)
	}
	r.raft.RegisterObserver(raft.NewObserver(nil, false, quiet.observe))
	r.timers = newRaftTimers(r.raft, r.id, o.Timeout, &r.stable.took, o.OnLeaderKnown)
	own, ok := o.Transport.(ownTransport)
	if ok { // without it the library's own timers decide
		r.raft.RegisterObserver(raft.NewObserver(nil, false, r.timers.observe))
		r.raft.RegisterObserver(raft.NewObserver(nil, false, r.expectElection))
		r.wg.Add(1)
		go (&failureDetector{r: r, own: own, deposed: make(chan uint64, 1)}).run() // owned by Replica; stops when r.stop closes; Close waits
	}
	o.Transport.SetHeartbeats(Heartbeats(r.raft))
	if t, ok := o.Transport.(balloted); ok {
		t.SetBallots(Ballots(r.raft))
	}
	// Close stops these two after the library, and waits.
	r.wg.Go(incoming.run)
	r.wg.Go(func() { r.stable.writeVotes(r.raftStopped) })
	// All owned by Replica. They stop when r.stop closes; Close waits.
	r.wg.Add(1)
	go r.watchLeadership()
	if o.SnapshotEntries > 0 { // Otherwise, the caller takes the snapshots.
		r.wg.Go(func() { r.repairLoop(r.stop, r.takeSnapshot) })
	}
	if ok {
		r.wg.Add(1)
		go r.campaignAfterRestart(own)
	}
	if r.recovering.Load() {
		r.wg.Add(1)
		go r.recoverLoop(stable)
	}
	return r, nil
}

// Close stops the replica. Units in flight are answered as they end, with
// ErrUncertain if they can't.
func (r *Replica) Close() error {
	if !r.asking.close() {
		return nil
	}
	close(r.stop)
	r.flows.close()
	r.stepDown()
	// The transport first: a silent peer must not hold the shutdown up
	// (hashicorp/raft issues 268 and 312).
	terr := r.trans.Close()
	// Then the entries in flight. Those that a majority has are applied; the others ended with the leadership.
	r.asking.wait()
	err := r.raft.Shutdown().Error()
	close(r.raftStopped)
	r.wg.Wait()
	werr := r.logs.wait()
	return errors.Join(terr, err, werr, r.files.Close())
}

// Serving returns the term in which this replica leads the group and has
// applied everything earlier terms committed, or 0.
func (r *Replica) Serving() uint64 { return r.serving.Load() }

// serves reports whether a member may serve: it is no witness.
func (r *Replica) serves(s raft.Server) bool { return r.opt.Witness == nil || !r.opt.Witness(s.ID) }

// ID returns the number of the group.
func (r *Replica) ID() uint32 { return r.group }

// Leading reports whether the replica is leader, serving yet or not.
func (r *Replica) Leading() bool { return r.leads(r.raft.CurrentTerm()) }

// Self returns the ID by which the group knows this replica: see slots.ServerID.
func (r *Replica) Self() string { return string(r.id) }

// Leader returns the node that leads the group as far as this replica knows.
func (r *Replica) Leader() (node string, addr string) {
	a, i := r.leader()
	return slots.NodeOf(string(i)), string(a)
}

// HearsLeader is Leader, and "" if the leader has missed a heartbeat, also one of a calm group: it may have ended.
func (r *Replica) HearsLeader() string {
	node, _ := r.Leader()
	if !r.Leading() && time.Since(r.raft.LastContact()) > r.opt.Timeout/2+r.beatPause() {
		return ""
	}
	return node
}

// Status returns how the replica stands.
func (r *Replica) Status() Status {
	st := Status{Term: r.raft.CurrentTerm(), LastIndex: r.raft.LastIndex(), Applied: r.raft.AppliedIndex()}
	if r.recovering.Load() {
		st.LastIndex = 0
	}
	return st
}

// Raft returns figures for INFO and metrics.
func (r *Replica) Raft() Figures {
	f := Figures{State: r.raft.State().String(), Term: r.raft.CurrentTerm(), LastIndex: r.raft.LastIndex(),
		CommitIndex: r.raft.CommitIndex(), AppliedIndex: r.raft.AppliedIndex(), LastContact: r.raft.LastContact()}
	if r.recovering.Load() {
		f.State = "Recovering"
	}
	return f
}

// Figures are a replica's figures at one moment.
type Figures struct {
	State                                      string // Leader, Follower, Candidate, Shutdown, Recovering
	Term, LastIndex, CommitIndex, AppliedIndex uint64
	LastContact                                time.Time // with the leader, of a follower; zero: none yet
}

// Apply proposes an entry and waits until it was applied here, or an error: one
// of this package's. After anything but ErrUncertain nothing was executed.
func (r *Replica) Apply(entry []byte) (any, error) { return r.startApply(entry)() }

// startApply is like Apply, but returns once the entry's position among others is fixed. The caller
// must call wait exactly once.
func (r *Replica) startApply(entry []byte) (wait func() (any, error)) {
	resigns := *r.resignation.next.Load()
	if r.resigned(r.raft.CurrentTerm()) || r.awaitsSuccessor() {
		return func() (any, error) { return nil, ErrNotLeader }
	}
	if !r.asking.begin() {
		return func() (any, error) { return nil, ErrClosed }
	}
	f := r.raft.Apply(entry, 2*time.Second)
	raftaccess.EndWith(f, resigns)
	return func() (any, error) {
		defer r.asking.end()
		if err := f.Error(); err != nil {
			return nil, r.applyError(err)
		}
		return f.Response(), nil
	}
}

// ApplyWithin is Apply for a caller that can wait only until ctx ends. Then it gets ErrUncertain.
func (r *Replica) ApplyWithin(ctx context.Context, entry []byte) (any, error) {
	var answer any
	err := r.within(ctx, func() (err error) {
		answer, err = r.Apply(entry)
		return err
	})
	switch {
	case err == nil:
		return answer, nil
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return nil, ErrUncertain
	}
	return nil, err
}

// Spread has the followers apply soon what Apply has returned for: that an entry is committed they
// hear with the next one, or else up to twice CommitTimeout later. So this proposes one more, an empty one,
// unless the library has no time for it.
func (r *Replica) Spread() { r.raft.Barrier(r.opt.Timeout) }

// asking counts who waits for the library's answer to an entry: a library that is shut
// down meanwhile may never give it.
type asking struct {
	mu     sync.Mutex
	closed bool
	n      sync.WaitGroup // not a lock: in a simulation time goes on while somebody waits
}

// begin reports whether something may still be asked; then end must follow.
func (a *asking) begin() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.closed {
		a.n.Add(1)
	}
	return !a.closed
}

func (a *asking) end() { a.n.Done() }

// close has begin refuse from now on, and reports whether it did not before.
func (a *asking) close() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	was := a.closed
	a.closed = true
	return !was
}

// wait waits for all answers.
func (a *asking) wait() { a.n.Wait() }

// applyError sorts the library's errors. Only those below are known to come
// before the entry entered the log (hashicorp/raft issues 300 and 561).
func (r *Replica) applyError(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return ErrNotLeader
	case errors.Is(err, raft.ErrEnqueueTimeout) && !r.Leading():
		return ErrNotLeader
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return ErrOverloaded
	case errors.Is(err, wal.ErrNoRoom):
		return ErrNoSpace
	}
	return ErrUncertain
}

// watchLeadership follows the library's notices, and has a new leader get ready
// before it serves.
func (r *Replica) watchLeadership() {
	defer r.wg.Done()
	var current *leadership
	end := func() {
		r.serving.Store(0)
		if current != nil {
			current.cancel()
			<-current.done
			current = nil
			if r.opt.OnFollower != nil {
				r.opt.OnFollower()
			}
		}
	}
	defer end()
	for resigns := *r.resignation.next.Load(); ; {
		select {
		case <-r.stop:
			return
		case <-resigns:
			if resigns = *r.resignation.next.Load(); !r.Leading() {
				end()
			}
		case leads := <-r.notify:
			end()
			if leads {
				current = r.lead()
				continue
			}
			r.timers.stir() // the library doesn't say that this replica isn't the leader any more
			r.timers.noteLost()
		}
	}
}

// leadership is one stretch of leading the group.
type leadership struct {
	cancel context.CancelFunc
	done   chan struct{} // closed when startServing has returned
}

// lead begins a new leadership.
func (r *Replica) lead() *leadership {
	ctx, cancel := context.WithCancel(context.Background())
	l := &leadership{cancel, make(chan struct{})}
	// Owned by watchLeadership. Stops with ctx or when this replica serves,
	// and is waited for through l.done.
	go func() {
		defer close(l.done)
		r.startServing(ctx)
	}()
	return l
}

// startServing makes a new leader ready, and tries again until it is or doesn't lead any more: a
// leader that doesn't serve would keep the others from standing for election.
func (r *Replica) startServing(ctx context.Context) {
	term, elected := r.raft.CurrentTerm(), time.Now()
	for {
		err := r.prepare(ctx, term)
		if ctx.Err() != nil || !r.leads(term) {
			return
		}
		if err == nil {
			r.served.Store(term)
			r.serving.Store(term)
			r.log.Info("serving", "term", term, "after", time.Since(elected).Round(100*time.Microsecond))
			return
		}
		r.log.Error("a new leader could not start to serve", "term", term, "error", err)
		// Another one may be able to. If that one has just given it back, it isn't.
		if !retry.Sleep(ctx, serveAgain-time.Since(r.couldNot)) {
			return
		}
		r.couldNot = time.Now()
		r.raft.LeadershipTransfer() // nobody waits for the answer
		if !retry.Sleep(ctx, serveAgain) {
			return
		}
	}
}

// serveAgain is the pause between two attempts of a new leader to start to serve.
const serveAgain = time.Second

// leads reports whether this replica is the leader of a term.
func (r *Replica) leads(term uint64) bool {
	return r.raft.State() == raft.Leader && r.raft.CurrentTerm() == term && !r.resigned(term)
}

// prepare waits until everything committed in earlier terms is applied here, then calls OnLeader.
func (r *Replica) prepare(ctx context.Context, term uint64) error {
	for !r.caughtUpInTerm(ctx, term) {
		err := r.within(ctx, r.barrier)
		if errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			// One of an earlier term, or of an attempt before this one.
			raftaccess.SetTransferInProgress(r.raft, false)
			continue
		}
		if err != nil {
			return fmt.Errorf("apply the entries committed by earlier leaders: %w", err)
		}
		break
	}
	raftaccess.SetTransferInProgress(r.raft, false) // one of an earlier term may never have ended
	if r.opt.OnLeader == nil {
		return nil
	}
	return r.opt.OnLeader(ctx, term)
}

// barrier returns when all entries before it are applied here.
func (r *Replica) barrier() error {
	if !r.asking.begin() {
		return ErrClosed
	}
	defer r.asking.end() // Close waits, as the library forgets to answer what is under way when it is shut down
	return r.raft.Barrier(0).Error()
}

// within returns what ask returns, which waits for the library, or the error of a context when ctx
// ends before or the replica is closed. The library answers some questions late, and forgets others when
// leadership ends or it is shut down.
func (r *Replica) within(ctx context.Context, ask func() error) error {
	answer := make(chan error, 1)
	// Owned by nobody: it ends with the library's answer, and with the process if there is none.
	go func() { answer <- ask() }()
	select {
	case err := <-answer:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-r.stop:
		return context.Canceled
	}
}

// gatedFSM hands committed configurations to the replica, and keeps entries
// from the state machine until this replica's log has them too (overlapLog).
type gatedFSM struct {
	raft.FSM
	r *Replica
}

// Apply implements raft.FSM. After one entry that never was written none is
// applied any more: a state machine with a gap is worse than a closed one.
func (f gatedFSM) Apply(l *raft.Log) any {
	f.r.progress.applying.Store(true)
	defer f.r.progress.applying.Store(false)
	if f.r.gap.Load() || !f.r.logs.await(l.Index, f.r.stop) {
		f.r.gap.Store(true)
		return ErrClosed
	}
	if l = f.r.withContent(l); f.r.gap.Load() {
		return ErrClosed
	}
	headroom.Collect(0)
	if d := f.r.opt.Disk; simulated.Supported && d != nil && d.host != nil {
		d.host.Applied(f.r.opt.Group, l.Index, l.Term, l.Data)
	}
	answer := f.FSM.Apply(l)
	f.r.begin.applied.Store(l.Index)
	return answer
}

// Snapshot implements raft.FSM. The library counts the entries that weren't applied as part of the state, and would leave them out
// when it restores it.
func (f gatedFSM) Snapshot() (raft.FSMSnapshot, error) {
	if f.r.gap.Load() {
		return nil, ErrClosed
	}
	return f.FSM.Snapshot()
}

// StoreConfiguration implements raft.ConfigurationStore.
func (f gatedFSM) StoreConfiguration(index uint64, c raft.Configuration) { f.r.noteMembers(index, c) }

// Restore implements raft.FSM. The configuration of a snapshot takes the place of those from before it.
func (f gatedFSM) Restore(snapshot io.ReadCloser) error {
	if err := f.FSM.Restore(snapshot); err != nil {
		return err
	}
	if all, err := f.r.files.Snapshots.List(); err == nil && len(all) > 0 {
		f.r.noteMembers(all[0].ConfigurationIndex, all[0].Configuration)
	}
	return nil
}

// committed is the newest committed configuration seen by the state machine. It names the members in
// the server's log; who must answer a read, the latest configuration says (voters).
type committed struct {
	mu sync.Mutex
	c  raft.Configuration
}

func (c *committed) set(n raft.Configuration) {
	c.mu.Lock()
	c.c = n
	c.mu.Unlock()
}

func (c *committed) get() raft.Configuration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.c
}

// address returns where a member is, "" if it is none.
func (c *committed) address(id raft.ServerID) raft.ServerAddress {
	for _, s := range c.get().Servers {
		if s.ID == id {
			return s.Address
		}
	}
	return ""
}

// newOrigin draws the number that distinguishes this process's entries from others'.
func newOrigin() uint64 { return rand.Uint64() }
