package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// This file sends a batch of one client's commands (fsm.Unit) to a shard's primary, on this node or
// another, and retries while the shard has none. In plain mode, this lets a client use any node as
// if all were one Redis server. Such a server starts with one shard, the "first shard", which has a
// replica on every node. Its primary is reported as the primary of the whole server.
//
// Unit.Held is non-zero if the batch belongs to an operation that has locked all keys in every
// shard, as for FLUSHALL (hold.go).

// Node is the part of the local node that forwarding uses.
type Node interface {
	ID() string
	Map() *slots.Map
	Mux() *peer.Mux
	// Replica returns this node's replica of a shard, or nil if none is open.
	Replica(group uint32) *store.Group
	// Leader returns a shard's primary, or nil if that is this node or unknown.
	Leader(group uint32) *slots.Node
	// Several reports whether this node has, or has had, peers.
	Several() bool
	// Cut reports whether this node is a replica that has lost its primary. Reads are then not
	// retried, because the session decides how to answer them.
	Cut() bool
	// ReadHere answers a read-only batch from the local replica, once that has applied all
	// previously acknowledged writes. It reports whether it has answered.
	ReadHere(group uint32, u *fsm.Unit) bool
	// Spawn runs f in a goroutine that shutdown waits for. It returns false if the node is closed.
	Spawn(f func()) bool
	// Stopping returns a channel that is closed when shutdown begins.
	Stopping() <-chan struct{}
}

// Options configures a Forwarder.
type Options struct {
	Cluster   bool // In cluster mode, sessions use only CrossGroups.
	Databases int
	Logger    hclog.Logger
	// Tracker sends invalidations to this node's CLIENT TRACKING clients. It may be nil.
	Tracker fsm.Tracker
	// OnServer answers another node's request about this node's clients. It may be nil.
	OnServer func([]byte) ([]byte, error)
	// OnUnit is called after a forwarded batch has run here, with the sender's address. It may be
	// nil.
	OnUnit func(u *fsm.Unit, from string)
	// Refusal converts a shard's error into the error reply for the client.
	Refusal func(error) string
	// Pipeline runs consecutive cross-shard scripts of one client together. It may be nil.
	Pipeline func(*fsm.Pipeline) error
	// Across runs cross-shard operations.
	Across Across
	// Machine holds the options of the node's state machines, for dry runs and SCRIPT KILL.
	Machine fsm.Options
	// Strict reports whether pipelines must also keep their order across keys. It may be nil.
	Strict func() bool
	// Delivery lets replies wait for messages to other nodes' clients. It may be nil.
	Delivery Delivery
	// Swap exchanges two databases in all shards. The caller holds the lock on all keys.
	Swap func(a, b int) error
	// Removed reports whether this node was removed, and so learns of no new primary. It may be nil.
	Removed func() bool
	// ReserveAt reserves memory for a large command on other nodes, until release is called. If shard
	// is not zero, only the nodes that apply its log count. It may block, and may be nil.
	ReserveAt func(nodes []string, shard uint32, bytes int64) (release func(), ok bool)
}

// A Forwarder makes several nodes appear as one server. It tracks the commands that this node
// forwards, and the state that it keeps for other nodes' sessions. It is safe for concurrent use.
type Forwarder struct {
	n      Node
	opt    Options
	first  *Group // Exists in every mode.
	shards *Shards

	standalone atomic.Pointer[Standalone]

	mu     sync.Mutex
	others atomic.Pointer[map[uint32]*Group] // By ID; created on demand, copied on write.

	changeover changeover

	next         atomic.Uint64  // The last number assigned to a watch or a forwarded batch.
	lowest       uint64         // Its initial value.
	inFlight     chan struct{}  // Semaphore for forwarded batches; see maxForwarded.
	renewals     chan struct{}  // Semaphore; see maxRenewals.
	reads        chan struct{}  // Semaphore; see extraReads.
	writeBytes   *budget.Budget // See forwardedBytes.
	replies      replyBudgets
	unresponsive unresponsiveNodes
	subscribed   bool // keepSubscribed is running. Guarded by mu.

	retryLimiter atomic.Pointer[context.Context] // see LimitRetries; nil if there is no limit

	admitting    atomic.Bool // see Admits
	draining     atomic.Bool // see Drain
	destinations sync.Map    // Of *destination, by node ID.

	checkingLibraries atomic.Bool // a goroutine of FollowLibraries is running
}

// New returns the forwarder of a node.
func New(n Node, o Options) *Forwarder {
	fw := &Forwarder{n: n, opt: o, inFlight: make(chan struct{}, knob.ForwardedBatches.Of(maxForwarded)), replies: replyBudgets{limit: replyLimit}}
	fw.renewals, fw.reads = make(chan struct{}, maxRenewals), make(chan struct{}, extraReads)
	fw.writeBytes = budget.Following(forwardedBytes)
	fw.writeBytes.Overtaking = true
	fw.lowest = rand.Uint64() >> 2 // Primaries and logs may still have the numbers of an earlier process.
	fw.next.Store(fw.lowest)
	fw.first = newGroup(fw, First)
	fw.shards = newShards(fw)
	fw.changeover.distance = fw.majorityRoundTrip
	return fw
}

// First is the ID of the shard that a server in plain mode starts with.
const First = slots.FirstGroup

// A Group gives this node's sessions access to one shard, whichever node is its primary. It
// implements transport.Group.
type Group struct {
	fw *Forwarder
	id uint32

	mu      sync.Mutex
	watches map[*fsm.Watch]remoteWatch // Local sessions' watches at other nodes.
	waits   map[uint64]*remoteWait     // Local sessions' blocked commands at other nodes.
	guarded bool                       // guardWaits is running.
	doubted bool                       // settleWaits is running.
	slow    atomic.Int32               // Counts forwarded batches older than slowAfter.

	subscribers   subscribers        // Nodes to which this primary sends invalidations.
	invalidations invalidationStream // Invalidations received from the primary.
	serving       serving            // State kept for other nodes' sessions.
	watched       watched            // Keys that local sessions watch.
	settling      settling           // For local sessions' writes whose answer is lost.
	admitted      admitted           // Other nodes' tickets at this primary.

	handlersOnce sync.Once
	handlers     map[byte]service // see services
}

func newGroup(fw *Forwarder, id uint32) *Group {
	f := &Group{fw: fw, id: id}
	f.invalidations.more.L = &f.invalidations.mu
	return f
}

// Of returns the Group for a shard ID, creating it if necessary.
func (fw *Forwarder) Of(id uint32) *Group {
	if id == First {
		return fw.first
	}
	if known := fw.others.Load(); known != nil {
		if f := (*known)[id]; f != nil {
			return f
		}
	}
	fw.mu.Lock()
	defer fw.mu.Unlock()
	next := map[uint32]*Group{}
	if known := fw.others.Load(); known != nil {
		if f := (*known)[id]; f != nil {
			return f
		}
		maps.Copy(next, *known)
	}
	f := newGroup(fw, id)
	next[id] = f
	fw.others.Store(&next)
	return f
}

// groups returns the first shard, even if it owns no slots, followed by all others that own slots.
func (fw *Forwarder) groups() []*Group {
	m := fw.n.Map()
	if !m.Sharded() {
		return []*Group{fw.first}
	}
	all := []*Group{fw.first}
	for _, id := range m.GroupIDs() {
		if id != First && slices.Contains(m.Slots[:], id) {
			all = append(all, fw.Of(id))
		}
	}
	return all
}

// all iterates over the Groups created so far.
func (fw *Forwarder) all() iter.Seq[*Group] {
	return func(yield func(*Group) bool) {
		if !yield(fw.first) {
			return
		}
		if known := fw.others.Load(); known != nil {
			for _, f := range *known {
				if !yield(f) {
					return
				}
			}
		}
	}
}

// OutlivesLeader implements transport.Group. A blocked command is sent again to the next primary.
func (f *Group) OutlivesLeader() bool { return true }

// replica returns this node's replica of the shard, or nil if none is open.
func (f *Group) replica() *store.Group { return f.fw.n.Replica(f.id) }

// remoteWatch identifies a local session's watch that is registered at another node.
type remoteWatch struct {
	node   string
	number uint64
}

// retryLimit is how long a command may wait for a primary. It allows for several elections.
const retryLimit = retry.BudgetTime

// retryAfter is the pause between two attempts.
const retryAfter = 3 * time.Millisecond

// slowAfter is how long a forwarded batch may run before other sessions check whether a script is
// keeping the primary busy (see Servers.Slow).
const slowAfter = 100 * time.Millisecond

// forwardTimeout is the deadline of a forwarded batch. It can be long because the peer connection
// has its own failure detection.
const forwardTimeout = 24 * time.Hour

// deadlineOnly is a context that reports a deadline of forwardTimeout without starting a timer,
// which would be a noticeable cost for a small command.
type deadlineOnly struct{ context.Context }

// Deadline implements context.Context.
func (deadlineOnly) Deadline() (time.Time, bool) { return time.Now().Add(forwardTimeout), true }

// Group returns the first shard in plain mode with several nodes, and otherwise nil.
func (fw *Forwarder) Group() *Group {
	if fw.n.Several() && !fw.opt.Cluster {
		return fw.first
	}
	return nil
}

// Here returns the local replica of the first shard if it is the primary, and otherwise nil. It
// works in every mode.
func (fw *Forwarder) Here() *store.Group { return fw.first.Here() }

// Leader returns the first shard's primary, or nil if that is this node or unknown.
func (fw *Forwarder) Leader() *slots.Node { return fw.first.Leader() }

// Here returns the local replica if it is serving as the primary, and otherwise nil.
func (f *Group) Here() *store.Group {
	if g := f.replica(); g != nil && g.Serving() != 0 {
		return g
	}
	return nil
}

// Leader returns the shard's primary, or nil if that is this node or unknown.
func (f *Group) Leader() *slots.Node { return f.fw.n.Leader(f.id) }

// attempt runs a request at the shard's primary, and retries it while there is none. repeat allows a
// retry after an unknown outcome.
func (f *Group) attempt(loop dispatch.Loop, repeat bool, here func(*store.Group) error, there func(*slots.Node) error) error {
	loop.Pause, loop.Stop = dispatch.Every(retryAfter), f.fw.n.Stopping()
	return loop.Run(func() dispatch.Verdict { return f.verdict(f.atPrimary(here, there), repeat) })
}

// atPrimary calls here if this node is the shard's primary, or there with the node that is.
func (f *Group) atPrimary(here func(*store.Group) error, there func(*slots.Node) error) error {
	if g := f.Here(); g != nil {
		return here(g)
	}
	if to := f.Leader(); to != nil {
		return there(to)
	}
	return store.ErrNotLeader
}

// verdict classifies the result of atPrimary.
func (f *Group) verdict(err error, repeat bool) dispatch.Verdict {
	switch {
	case errors.Is(err, store.ErrClosed) && f.id != First && !f.fw.stopping(): // The replica has been removed.
	case errors.Is(err, store.ErrNotLeader), errors.Is(err, store.ErrNoQuorum):
	case errors.Is(err, store.ErrUncertain) && repeat:
	default:
		return dispatch.Final(err)
	}
	switch {
	case f.gone():
		return dispatch.Final(errGone)
	case repeat && f.fw.n.Cut():
		return dispatch.Final(err) // The session decides how a replica without a primary answers.
	case f.fw.RetriesEnded():
		return dispatch.Final(store.ErrClosed)
	}
	return dispatch.Failed(err)
}

// LimitRetries makes operations fail instead of waiting for a primary, from the end of ctx until
// lift is called. Shutdown uses it while it waits for sessions: each wait for a primary is bounded,
// but one session can start any number of them.
func (fw *Forwarder) LimitRetries(ctx context.Context) (lift func()) {
	fw.retryLimiter.Store(&ctx)
	return func() { fw.retryLimiter.Store(nil) }
}

// RetriesEnded reports whether operations must fail instead of waiting for a primary, because of
// LimitRetries or because this node was removed.
func (fw *Forwarder) RetriesEnded() bool {
	limit := fw.retryLimiter.Load()
	return limit != nil && (*limit).Err() != nil || fw.opt.Removed != nil && fw.opt.Removed()
}

func (fw *Forwarder) stopping() bool {
	select {
	case <-fw.n.Stopping():
		return true
	default:
		return false
	}
}

// errGone means that the shard was removed after its slots had migrated. Nothing was executed.
var errGone = fmt.Errorf("the group has ended: %w", store.ErrNotLeader)

// gone reports whether the shard has been removed from the slot map.
func (f *Group) gone() bool { return f.id != First && f.fw.n.Map().Groups[f.id] == nil }

// Do implements transport.Group. A batch under the lock on all keys is not retried, because that
// lock ends with the primary's term.
func (f *Group) Do(u *fsm.Unit) error {
	do, writes := f.doWithRetries, u.Writes()
	if u.Held != 0 {
		do = f.doHeld
	}
	if err := do(u); writes || !errors.Is(err, store.ErrUncertain) {
		return err
	}
	return store.ErrNotLeader // A read whose answer is lost has had no effect.
}

func (f *Group) doWithRetries(u *fsm.Unit) error {
	first := u.Waiter
	begin := func() { // Each attempt has its own waiter.
		if first != nil {
			u.Waiter = first.Again()
		}
	}
	return f.attempt(dispatch.Loop{Budget: u.Budget, Abandoned: u.Abandoned}, !u.Writes(), func(g *store.Group) error {
		begin()
		f.breakWatches(u)
		return g.Do(u)
	}, func(to *slots.Node) error {
		begin()
		// Check Writes again: an earlier attempt may have turned PFCOUNT into a write, to cache its
		// estimate in the value.
		if !u.Writes() && f.readHere(u) {
			return nil
		}
		return f.forward(to, u)
	})
}

// DoStale implements transport.Group.
func (f *Group) DoStale(u *fsm.Unit) error {
	if g := f.replica(); g != nil && g.Startup.Synced() {
		return g.DoStale(u)
	}
	return store.ErrNotLeader
}

// Acked implements transport.Group.
func (f *Group) Acked(index uint64) int {
	if g := f.Here(); g != nil {
		return g.Acked(index)
	}
	to := f.Leader()
	if to == nil {
		return 0
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	b, err := f.call(ctx, to, SvcAcked, binary.BigEndian.AppendUint64(nil, index))
	if err != nil || len(b) != 8 {
		return 0
	}
	return int(binary.BigEndian.Uint64(b))
}

// ServedElsewhere reports whether another node is the first shard's primary in plain mode. Clients
// then do not depend on the state of this node's replica.
func (fw *Forwarder) ServedElsewhere() bool {
	f := fw.Group()
	return f != nil && f.Here() == nil && f.Leader() != nil
}

// Admits reports whether the node admits commands, given whether any of its replicas is loading. In plain
// mode, a loading node does so if other nodes can run them.
//
// Once such a node admits commands, it continues to, and each command waits for its own shard. Primaries can
// change during a load, and a replay can begin late, when a majority returns. A refusal then could follow a
// write of the same pipeline, which libraries would repeat (transport/outage.go).
func (fw *Forwarder) Admits(loading bool) bool {
	if fw.Group() == nil {
		return !loading
	}
	if !fw.admitting.Load() && (!loading || fw.ServedElsewhere() || fw.primariesKnown()) {
		fw.admitting.Store(true)
	}
	return fw.admitting.Load()
}

// primariesKnown reports whether this node has peers, and knows the primary of every shard.
func (fw *Forwarder) primariesKnown() bool {
	leaderless := func(f *Group) bool { return f.Here() == nil && f.Leader() == nil }
	return len(fw.n.Map().Nodes) > 1 && !slices.ContainsFunc(fw.groups(), leaderless)
}

// CatchUp waits for this node's replicas to catch up, for commands that inspect them directly. It
// gives up after limit, so that those commands also work without a primary. It does nothing except
// in plain mode with several nodes.
func (fw *Forwarder) CatchUp(limit time.Duration) {
	if fw.Group() == nil {
		return
	}
	done := make(chan struct{})
	if !fw.n.Spawn(func() { defer close(done); _ = fw.shards.CatchUp() }) { // Best effort.
		return
	}
	select {
	case <-done:
	case <-time.After(limit):
	}
}

// Await calls Group.CatchUp for the first shard. It also works on a single node.
func (fw *Forwarder) Await() error { return fw.first.CatchUp() }

// CatchUp waits until the local replica has applied all writes acknowledged before the call.
func (f *Group) CatchUp() error {
	return f.attempt(dispatch.Loop{}, true, func(g *store.Group) error { return g.Confirm() }, func(to *slots.Node) error {
		g := f.replica()
		if self := f.fw.n.Map().Nodes[f.fw.n.ID()]; g == nil && self != nil && self.Witness {
			return nil // A witness has no data that could be stale.
		}
		if g == nil {
			return store.ErrNotLeader
		}
		ctx, cancel := context.WithTimeout(context.Background(), retryLimit)
		defer cancel()
		b, err := f.call(ctx, to, SvcReadIndex, nil)
		if err != nil || len(b) != 8 {
			return store.ErrNotLeader // The request has no effect, so a retry is safe.
		}
		return g.AwaitApplied(binary.BigEndian.Uint64(b), retryLimit)
	})
}

// forward runs a batch at another node and copies the results into u. It makes one attempt.
//
// The request carries two numbers. The first identifies the attempt, so that the primary can send the
// result of a blocked command later. The second identifies this node's subscription to the primary's
// invalidations for CLIENT TRACKING, or is 0.
func (f *Group) forward(to *slots.Node, u *fsm.Unit) error {
	if u.Tracked() {
		if err := f.subscribe(to, subscriptionTTL/2); err != nil {
			return err
		}
	}
	release, err := f.reserveCopies(to, u)
	if err != nil {
		return err
	}
	leave, waited := f.enter(u)
	defer func() {
		leave()
		release()
	}()
	if waited {
		if err := f.obsolete(to, u); err != nil {
			return err
		}
	}
	number, subscription := f.fw.next.Add(1), f.invalidations.numberFor(to.ID)
	req := make([]byte, 16, 128) // For the ticket's term and the lock on all keys.
	binary.BigEndian.PutUint64(req[8:], u.Held)
	req = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(req, number), subscription)
	req = fsm.AppendForward(req, u, func(w *fsm.Watch) (uint64, bool) { return f.held(to.ID, w) })
	t := f.issue(to, number, u, req[32:])
	var w *remoteWait
	if u.Waiter != nil {
		w = f.registerWait(number, to.ID, subscription, u, t)
	}
	a, err := f.exchange(to, req, u, t)
	if err == errOtherTerm { // The ticket now has the term that the primary has reported.
		if a, err = f.exchange(to, req, u, t); err == errOtherTerm {
			err = store.ErrNotLeader
		}
	}
	// Recovery can last for a whole outage, in which other batches must still get their turn.
	leave()
	release()
	leave, release = func() {}, func() {}
	if errors.Is(err, store.ErrUncertain) {
		a, err = f.recoverAnswer(t, u)
	}
	if err == nil {
		// Invalidations that precede the replies must be processed first.
		f.deliverUpTo(subscription, a.noticeMark, a.notifications, u)
		err = a.copyTo(u)
	}
	if err == nil && a.waits && w != nil {
		f.beginWait(number, w, u.Waiter, a, func(e fsm.End) {
			f.fw.n.Spawn(func() { f.endWait(to.ID, number, e) })
		})
		return nil
	}
	if t.close(); w != nil {
		if f.unregisterWait(number); errors.Is(err, store.ErrUncertain) {
			f.fw.n.Spawn(func() { f.endWait(to.ID, number, fsm.Left) }) // The command may have blocked there.
		}
	}
	return err
}

// exchange sends the request that forward has built for u, and returns the complete answer. t is its
// ticket, or nil.
func (f *Group) exchange(to *slots.Node, req []byte, u *fsm.Unit, t *ticket) (a answer, err error) {
	d := f.fw.destination(to.ID)
	d.calls.Add(1)
	defer d.calls.Add(-1)
	if d.leaving() && u.Held == 0 { // A lock on all keys means that other parts may have run.
		return a, store.ErrNotLeader
	}
	svc, giveUp := svcTicketUnit, u.Abandoned
	switch {
	case t != nil:
		binary.BigEndian.PutUint64(req, t.Term)
		sent, abandoned := *t, u.Abandoned // The function may outlive the call.
		giveUp = func() bool { return abandoned != nil && abandoned() || sent.superseded() }
	case u.Held != 0:
		svc, req = SvcHeldUnit, req[8:]
	default:
		svc, req = SvcUnit, req[16:]
	}
	b, err := f.callMonitored(to, svc, req, giveUp)
	if err != nil {
		return a, forwardError(err)
	}
	if a, err = parseAnswer(b); err == errOtherTerm && t != nil && len(b) == 9 {
		t.Term = binary.BigEndian.Uint64(b[1:])
		f.settling.primary.Store(&primaryTerm{to.ID, t.Term})
	}
	if err != nil || a.rest == 0 {
		return a, err
	}
	a.replies, err = f.fetchRest(to, a) // Large replies arrive in chunks.
	if errors.Is(err, store.ErrNoMemory) && (u.Held != 0 || u.Writes()) && u.Borrowed() == nil && len(u.Ops) == 1 {
		// The operation has run, but its reply does not fit into memory. Fail only the reply,
		// because the outcome is known, and the other parts of a transaction must still run.
		dropped := newReply(u.Reply.Proto)
		u.Ops[0].DropReply(dropped, 0)
		a.replies, a.errors, err = dropped.Buf, 1, nil
	} else if err != nil && u.Writes() {
		err = store.ErrUncertain
	}
	return a, err
}

// callMonitored sends a batch to another node. After slowAfter, it counts the call in f.slow and
// starts polling giveUp, which may be nil. If that returns true, it cancels the call, so that the
// other node does not start the batch.
func (f *Group) callMonitored(to *slots.Node, svc byte, req []byte, giveUp func() bool) ([]byte, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var watch func()
	watch = func() {
		if giveUp() {
			cancel()
		} else if ctx.Err() == nil {
			time.AfterFunc(knob.SlowCall.Time(slowAfter), watch) // ends with the call
		}
	}
	long := time.AfterFunc(knob.SlowCall.Time(slowAfter), func() {
		f.slow.Add(1)
		if giveUp != nil {
			watch()
		}
	})
	b, err := f.call(deadlineOnly{ctx}, to, svc, req)
	if !long.Stop() {
		f.slow.Add(-1)
	}
	return b, err
}

// forwardError converts the error of a peer call into the batch's outcome. Unless the request is
// known not to have been delivered, the outcome is uncertain.
func forwardError(err error) error {
	if errors.Is(err, peer.ErrTooLarge) {
		return store.ErrTooLarge
	}
	if errors.Is(err, peer.ErrNotDelivered) {
		return store.ErrNotLeader
	}
	return store.ErrUncertain
}
