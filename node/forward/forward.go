package forward

import (
	"cmp"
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
	"github.com/quorate/quorate/internal/dispatch"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// Node is what forwarding needs of this process's part of the cluster.
type Node interface {
	ID() string
	Map() *slots.Map
	Mux() *peer.Mux
	// Replica returns this node's replica of a group, nil while it isn't open or if there is none.
	Replica(group uint32) *store.Group
	// Leader returns the other node that leads a group, nil if none is known.
	Leader(group uint32) *slots.Node
	// Several reports whether there are other nodes, or were.
	Several() bool
	// Cut reports whether a replica is without its primary: then the session knows what to do.
	Cut() bool
	// ReadHere answers a unit of reads from this node's replica once that has all that was acknowledged before.
	ReadHere(group uint32, u *fsm.Unit) bool
	// Spawn runs f in a goroutine that the node's end waits for. Once the node is closed it returns false.
	Spawn(f func()) bool
	// Stopping is closed when the node's end begins.
	Stopping() <-chan struct{}
}

// Options are what a Forwarder needs besides its node.
type Options struct {
	Cluster   bool // cluster mode: nothing is forwarded
	Databases int
	Logger    hclog.Logger
	Tracker   fsm.Tracker                    // this node's clients that cache keys; may be nil
	OnServer  func([]byte) ([]byte, error)   // answers what another node's server asks about clients; may be nil
	OnUnit    func(u *fsm.Unit, from string) // is called with each unit that has run here for another node, and that node's address; may be nil
	Refusal   func(error) string             // returns the reply to a command for which its group has returned an error
	Pipeline  func(*fsm.Pipeline) error      // runs several such scripts of one client; may be nil
	Across    Across                         // runs what has keys in several groups
	Machine   fsm.Options                    // of the node's groups, for dry runs of scripts
	Strict    func() bool                    // reports whether pipelines keep their order between keys, too; may be nil
	Delivery  Delivery                       // may be nil
	Swap      func(a, b int) error           // exchanges two databases at all groups, which this node holds
}

// Forwarder has several nodes look like one server: it has what this node knows of the commands that it forwards, and what
// it holds for the sessions of others. Safe for concurrent use.
type Forwarder struct {
	n      Node
	opt    Options
	first  *Group // also while the node is alone: see Group
	shards *Shards

	standalone atomic.Pointer[Standalone]

	mu     sync.Mutex
	others atomic.Pointer[map[uint32]*Group] // by ID, as far as they were needed

	changeover changeover

	next       atomic.Uint64 // number of the last watch or wait
	places     chan struct{} // one for each unit under way to another node
	renewals   chan struct{} // likewise; see maxRenewals
	reads      chan struct{} // likewise; see extraReads
	replies    replyBudgets
	silent     silent // nodes that haven't answered for their clients
	subscribed bool   // a goroutine keeps this node subscribed to changes; guarded by mu

	retryLimiter atomic.Pointer[context.Context] // see LimitRetries; nil if there is no limit

	checkingLibraries atomic.Bool // a goroutine of FollowLibraries is running
}

// New returns the forwarder of a node.
func New(n Node, o Options) *Forwarder {
	fw := &Forwarder{n: n, opt: o, places: make(chan struct{}, knob.ForwardedBatches.Of(maxForwarded)), replies: replyBudgets{limit: replyLimit}}
	fw.renewals, fw.reads = make(chan struct{}, maxRenewals), make(chan struct{}, extraReads)
	fw.next.Store(rand.Uint64() >> 2) // Primaries may still hold the numbers of an earlier process.
	fw.first = newGroup(fw, First)
	fw.shards = newShards(fw)
	return fw
}

// First is the number of the group that a server in plain mode has from its beginning.
const First = slots.FirstGroup

// Group is one group as the sessions of this node use it (transport.Group), wherever it is led.
type Group struct {
	fw *Forwarder
	id uint32

	mu      sync.Mutex
	watches map[*fsm.Watch]watchThere // those that another node holds
	waits   map[uint64]*waitThere     // blocked commands at other nodes
	guarded bool                      // a goroutine looks after them
	slow    atomic.Int32              // units of this node's clients that have been running for longer than slowAfter

	subscribers   subscribers        // nodes that get this one's changed keys
	invalidations invalidationStream // and what it gets from the leader
	serving       serving            // and of those that others have forwarded to it
	watched       watched            // keys of sessions here

	offered sync.Once
	offers  map[byte]service // see services
}

func newGroup(fw *Forwarder, id uint32) *Group {
	f := &Group{fw: fw, id: id}
	f.invalidations.more.L = &f.invalidations.mu
	return f
}

// Of returns a group by its number.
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

// groups returns those that serve slots now, the first one in front, which may serve none.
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

// all returns the groups that were needed so far.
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

// OutlivesLeader implements transport.Group: what waits for the group is asked for again at its next leader.
func (f *Group) OutlivesLeader() bool { return true }

// replica returns this node's replica of the group, nil while it isn't open or if there is none.
func (f *Group) replica() *store.Group { return f.fw.n.Replica(f.id) }

// watchThere is a session's watch that another node holds.
type watchThere struct {
	node      string
	number    uint64
	confirmed bool // That node has acknowledged at least one key.
}

// retryLimit is how long a command may wait for a leader: several elections.
const retryLimit = retry.BudgetTime

// retryAfter is the pause between two attempts.
const retryAfter = 3 * time.Millisecond

// slowAfter is how long a forwarded unit runs before others ask whether a script keeps the leader busy.
const slowAfter = 100 * time.Millisecond

// longestRun is how long a forwarded unit may take: the connection to its node is watched all the time.
const longestRun = 24 * time.Hour

// unwatched is a context that ends in longestRun and needs no timer for it, which a small command would feel.
type unwatched struct{ context.Context }

// Deadline implements context.Context.
func (unwatched) Deadline() (time.Time, bool) { return time.Now().Add(longestRun), true }

// Group returns the first group for the sessions of plain mode on several nodes; nil in other modes.
func (fw *Forwarder) Group() *Group {
	if fw.n.Several() && !fw.opt.Cluster {
		return fw.first
	}
	return nil
}

// Here returns this node's replica of the first group if it leads, in any mode.
func (fw *Forwarder) Here() *store.Group { return fw.first.Here() }

// Leader returns the other node that leads the first group, nil if none is known.
func (fw *Forwarder) Leader() *slots.Node { return fw.first.Leader() }

// Here returns this node's replica if it leads.
func (f *Group) Here() *store.Group {
	if g := f.replica(); g != nil && g.Serving() != 0 {
		return g
	}
	return nil
}

// Leader returns the other node that leads the group, nil if none is known.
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
	case errors.Is(err, store.ErrUncertain) && (repeat || planted.On(planted.UncertainWriteAgain)):
	default:
		return dispatch.Final(err)
	}
	switch limit := f.fw.retryLimiter.Load(); {
	case f.gone():
		return dispatch.Final(errGone)
	case repeat && f.fw.n.Cut():
		return dispatch.Final(err) // The session decides how a replica without a primary answers.
	case limit != nil && (*limit).Err() != nil:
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

func (fw *Forwarder) stopping() bool {
	select {
	case <-fw.n.Stopping():
		return true
	default:
		return false
	}
}

// errGone says that the group has ended, after another one has got its slots. Nothing was executed.
var errGone = fmt.Errorf("the group has ended: %w", store.ErrNotLeader)

// gone reports whether the group has ended.
func (f *Group) gone() bool { return f.id != First && f.fw.n.Map().Groups[f.id] == nil }

// Do implements transport.Group.
func (f *Group) Do(u *fsm.Unit) error {
	if u.Held != 0 {
		return f.doHeld(u)
	}
	first := u.Waiter
	begin := func() { // Each attempt has its own waiter.
		if first != nil {
			u.Waiter = first.Again()
		}
	}
	return f.attempt(dispatch.Loop{Budget: u.Budget, Abandoned: u.Abandoned}, !u.Writes(), func(g *store.Group) error {
		begin()
		if f.id == First {
			f.fw.changeover.leads()
		}
		f.breakWatches(u)
		return g.Do(u)
	}, func(to *slots.Node) error {
		begin()
		if !u.Writes() && f.readHere(u) { // An earlier attempt may have turned PFCOUNT into a write.
			return nil
		}
		if u.Writes() {
			if waited, err := f.fw.announce(u); waited {
				return cmp.Or(err, store.ErrNotLeader) // another one may lead by now
			}
		}
		return f.forward(to, u)
	})
}

// DoStale implements transport.Group.
func (f *Group) DoStale(u *fsm.Unit) error {
	if g := f.replica(); g != nil {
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

// ServedElsewhere reports whether another node runs the commands of this one's clients, in plain mode on several nodes:
// then it doesn't matter to them what this node has.
func (fw *Forwarder) ServedElsewhere() bool {
	f := fw.Group()
	return f != nil && f.Here() == nil && f.Leader() != nil
}

// CatchUp has this node's replicas catch up in plain mode on several nodes, for commands that look into it. It waits for
// limit at the most, so that they answer without a leader, too.
func (fw *Forwarder) CatchUp(limit time.Duration) {
	if fw.Group() == nil {
		return
	}
	done := make(chan struct{})
	if !fw.n.Spawn(func() { defer close(done); _ = fw.shards.CatchUp() }) { // what it couldn't reach stays as it is
		return
	}
	select {
	case <-done:
	case <-time.After(limit):
	}
}

// Await waits until this node's replica has all that was acknowledged before, also while the node is alone.
func (fw *Forwarder) Await() error { return fw.first.CatchUp() }

// CatchUp waits until this node's replica has all that was acknowledged before.
func (f *Group) CatchUp() error {
	return f.attempt(dispatch.Loop{}, true, func(g *store.Group) error { return g.Confirm() }, func(to *slots.Node) error {
		g := f.replica()
		if self := f.fw.n.Map().Nodes[f.fw.n.ID()]; g == nil && self != nil && self.Witness {
			return nil // it has nothing that could be old
		}
		if g == nil {
			return store.ErrNotLeader
		}
		ctx, cancel := context.WithTimeout(context.Background(), retryLimit)
		defer cancel()
		b, err := f.call(ctx, to, SvcReadIndex, nil)
		if err != nil || len(b) != 8 {
			return store.ErrNotLeader // it was only a question
		}
		return g.AwaitApplied(binary.BigEndian.Uint64(b), retryLimit)
	})
}

// forward has another node run a unit.
func (f *Group) forward(to *slots.Node, u *fsm.Unit) error {
	if u.Tracked() {
		if err := f.subscribe(to, subscriptionLasts/2); err != nil {
			return err
		}
	}
	var w *waitThere
	number := uint64(0)
	subscription := f.invalidations.numberFor(to.ID)
	if u.Waiter != nil {
		number, w = f.expect(to.ID, subscription, u)
	}
	svc, req := SvcUnit, []byte(nil)
	if u.Held != 0 {
		svc, req = SvcHeldUnit, binary.BigEndian.AppendUint64(nil, u.Held)
	}
	req = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(req, number), subscription)
	req = fsm.AppendForward(req, u, func(w *fsm.Watch) (uint64, bool) { return f.held(to.ID, w) })
	leave := f.enter(u)
	defer leave()
	b, err := f.callWatched(to, svc, req, u.Abandoned)
	var a answer
	if err == nil {
		a, err = parseAnswer(b)
	} else {
		err = forwardError(err)
	}
	if err == nil && a.rest > 0 {
		a.replies, err = f.fetchRest(to, a)
		if errors.Is(err, store.ErrNoMemory) && u.Held != 0 && u.Borrowed() == nil && len(u.Ops) == 1 {
			dropped := newReply(u.Reply.Proto) // The other parts of its transaction must still run.
			u.Ops[0].DropReply(dropped, 0)
			a.replies, a.errors, err = dropped.Buf, 1, nil
		} else if err != nil && u.Writes() {
			err = store.ErrUncertain
		}
	}
	if err != nil || !a.waits {
		f.forget(number)
	}
	if err != nil {
		if number != 0 && errors.Is(err, store.ErrUncertain) {
			f.endWait(to, number, fsm.Left) // it may have begun to wait
		}
		return err
	}
	f.passOnUpTo(subscription, a.heard, a.reported, u)
	if a.ran < 0 || a.ran > len(u.Ops) || !u.TakeResults(a.results, a.replies) || !u.TakeReplies(a.replies) {
		return store.ErrUncertain
	}
	u.Ran, u.Missing = a.ran, a.missing
	u.SetOutcome(a.outcome)
	u.Reply.Errors += a.errors
	u.Index = a.index
	if a.flushed && u.Flushed != nil {
		*u.Flushed = true
	}
	if a.waits {
		f.begin(number, w, u.Waiter, a, func(e fsm.End) {
			f.fw.n.Spawn(func() { f.endWait(to, number, e) })
		})
	}
	return nil
}

// callWatched has another node run a unit. Where that takes long, others ask why, and the unit isn't begun there any more once its client
// has gone: the node that is called hears that nobody waits.
func (f *Group) callWatched(to *slots.Node, svc byte, req []byte, abandoned func() bool) ([]byte, error) {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	var watch func()
	watch = func() {
		if abandoned() {
			cancel()
		} else if ctx.Err() == nil {
			time.AfterFunc(knob.SlowCall.Time(slowAfter), watch) // ends with the call
		}
	}
	long := time.AfterFunc(knob.SlowCall.Time(slowAfter), func() {
		f.slow.Add(1)
		if abandoned != nil {
			watch()
		}
	})
	b, err := f.call(unwatched{ctx}, to, svc, req)
	if !long.Stop() {
		f.slow.Add(-1)
	}
	return b, err
}

// forwardError returns what an error of a call says of the unit that it was to run.
func forwardError(err error) error {
	if errors.Is(err, peer.ErrTooLarge) {
		return store.ErrTooLarge
	}
	if errors.Is(err, peer.ErrNotDelivered) {
		return store.ErrNotLeader
	}
	return store.ErrUncertain
}
