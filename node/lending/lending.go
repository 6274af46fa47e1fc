package lending

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// Node is what lending needs of this process's part of the cluster. All of it may be called from any goroutine.
type Node interface {
	ID() string
	// Map says which group serves a slot.
	Map() *slots.Map
	Mux() *peer.Mux
	// Led returns this node's replica of a group if it leads and serves, else nil (and no interface with a nil pointer in it).
	Led(group uint32) Group
	// Leader returns the other node that leads a group, nil if none is known.
	Leader(group uint32) *slots.Node
	// Shard returns a group as this node's sessions use it, wherever it is led.
	Shard(group uint32) Shard
	// Subscribe returns when this node's clients that cache keys have been notified of all that has changed in a group so far, and has
	// them notified of what will. Where none caches keys it does nothing.
	Subscribe(group uint32) error
	// Watched returns the parts of a session's watch, one for each group in which it has keys.
	Watched(w *fsm.Watch) []WatchedPart
	// HeldWatch returns the watch that this node holds for a session of a node, itself included; nil: it has none.
	HeldWatch(node string, number uint64) *fsm.Watch
	// Spawn runs f in a goroutine that the node's end waits for. Once the node is closed it returns false.
	Spawn(f func()) bool
	// Stopping is closed when the node's end begins.
	Stopping() <-chan struct{}
}

// WatchedPart is what a session watches in one group.
type WatchedPart struct {
	Group  uint32
	Keys   []fsm.NeededKey
	Node   string // that holds the watch: the group's leader when it began
	Number uint64 // by which that node knows it
	Broken bool   // it is known that a key was touched
}

// Shard is a group wherever it is led.
type Shard interface {
	// Do is transport.Group's. Of a transaction's Watch the group heeds the part that it holds.
	Do(u *fsm.Unit) error
}

// Group is what a group's leader does for transactions over several groups: see store.Group.
type Group interface {
	Lend(ctx context.Context, tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch) (fsm.Loan, error)
	LendNow(ctx context.Context, tx fsm.Across, keys []fsm.NeededKey, watch *fsm.Watch, most int) (fsm.Loan, store.Large, error)
	TakeBack(id string, number uint64, changed []fsm.HeldKey) error
	Ticks() (uint64, error)
	Outcome(tx fsm.Across, lender uint32) (number uint64, changed []fsm.HeldKey, err error)
	Paid(id string, lender uint32)
	Debts() []store.Debt
	Loans() []store.OpenLoan
	Look(w *fsm.Watch, keys []fsm.NeededKey) (values []fsm.HeldKey, ok bool, err error)
	Ask(w *fsm.Watch, keys []fsm.NeededKey, questions []fsm.Op, proto int) (values []fsm.HeldKey, answers [][]byte, ok bool, err error)
	Unchanged(w *fsm.Watch) (bool, error)
	Unwatch(w *fsm.Watch)
}

var _ Group = (*store.Group)(nil)

// Options are what a Coordinator needs besides its node.
type Options struct {
	Machine fsm.Options // as the node's groups have it: reads over several groups run on such a machine
	Logger  hclog.Logger
}

// Coordinator runs the transactions of this node's clients whose keys lie in several groups, and looks after what the groups that it leads have
// lent and owe. Safe for concurrent use.
type Coordinator struct {
	n           Node
	opt         Options
	scratchPool *fsm.ScratchPool
	chunked     shardrpc.Messages
	ticks       ticks
	lines       lines
	crowd       crowd
	rejected    rejected
	running     chan struct{} // see admit
	backlogged  chan struct{} // See backlogTurn.
	copying     atomic.Int64  // See copyingShare.
	large       largeValues
	links       knownLinks
	serving     serving
	later       later
	transfers   transfers
	completions sync.Map     // from a transaction's ID to its inbox.arrivals
	places      int          // how many of a line wait at the groups, which keep them in order
	values      atomic.Int64 // bytes of them that this node has for its transactions

	// Budgets for the values that are copied for this node's reads, and for those of other nodes.
	// They are separate, because a read holds its share while it waits for another node.
	ownReads, servedReads *budget.Budget

	mu         sync.Mutex            // nothing else is called while it is held
	number     uint64                // of the last look at another node
	ours       map[string]struct{}   // IDs of the transactions that this node coordinates
	asked      map[borrowing]*asked  // other nodes that have yet to say what they lend
	looks      map[uint64]*look      // at other nodes, those that blocked clients rely on
	recoverers map[uint32]*recoverer // of groups that have lent something or owe something
}

// retryLimit is how long a command may fail for reasons that pass: several elections, as for commands on one group. While it waits
// for its turn it doesn't count.
const retryLimit = retry.BudgetTime

// retryAfter is the pause between two attempts.
const retryAfter = 3 * time.Millisecond

// New returns the coordinator of a node.
func New(n Node, o Options) *Coordinator {
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	limit := func() int64 { return min(maxValues, budget.Memory()/16) }
	return &Coordinator{n: n, opt: o, scratchPool: fsm.NewScratchPool(o.Machine), later: later{wake: make(chan struct{}, 1)}, large: largeValues{least: knob.LargeValue.Of(largeBytes)}, places: 16,
		// Other nodes may still hold the numbers of an earlier process.
		number:  rand.Uint64() >> 2,
		running: make(chan struct{}, maxRunningBatches), backlogged: make(chan struct{}, 1),
		ownReads: budget.Following(limit), servedReads: budget.Following(limit),
		ours: map[string]struct{}{}, asked: map[borrowing]*asked{}, looks: map[uint64]*look{}, recoverers: map[uint32]*recoverer{}}
}

// Do runs a unit of exactly one step, a command or a transaction, whose keys lie in several groups. On nil the replies are in u.Reply;
// otherwise the error is one of store's, and nothing was written unless it is ErrUncertain. See transport.Group.
func (l *Coordinator) Do(u *fsm.Unit) error {
	if at := rules.OrFirst(l.n.Map().Level); !at.Has(rules.LendsKeys) {
		return &rules.NeededError{What: "a command with keys in several groups", Level: rules.LendsKeys, Now: at}
	}
	s := &step{Unit: u}
	if u.Waiter != nil {
		return l.block(s)
	}
	return l.run(s)
}

// run runs a unit that doesn't wait.
func (l *Coordinator) run(s *step) error {
	if s.Tracked() {
		if err := l.subscribe(s); err != nil {
			return err
		}
	}
	if s.Ops[0].Movable() && s.Held == 0 { // The lock on all keys invalidates every look.
		if done, err := l.read(s); done {
			return err
		}
	}
	return l.transact(s)
}

// subscribe has this node's clients notified of changes in all groups of a step before it reads there.
func (l *Coordinator) subscribe(s *step) error {
	return l.retryUntil(s.Budget, func() (time.Duration, error) {
		parts, err := l.named(s)
		for i := range parts {
			if err == nil {
				err = l.n.Subscribe(parts[i].group)
			}
		}
		return 0, err
	})
}

// later runs functions that the caller can't run itself, as it holds a group's lock.
type later struct {
	mu   sync.Mutex
	todo []func()
	wake chan struct{} // capacity 1
}

func (d *later) do(f func()) {
	d.mu.Lock()
	d.todo = append(d.todo, f)
	d.mu.Unlock()
	select {
	case d.wake <- struct{}{}:
	default:
	}
}

// runLater starts what comes to later. Owned by Node. It stops when n.Stopping() closes; Close waits.
func (l *Coordinator) runLater() {
	for {
		select {
		case <-l.n.Stopping():
			return
		case <-l.later.wake:
		}
		l.later.mu.Lock()
		todo := l.later.todo
		l.later.todo = nil
		l.later.mu.Unlock()
		for _, f := range todo {
			l.n.Spawn(f)
		}
	}
}
