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
	"github.com/quorate/quorate/internal/headroom"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// This file is the entry point for commands and transactions whose keys are in several shards. One
// of those shards coordinates. The others, the participants, lock their keys and transfer ("lend")
// the values. A single log entry in the coordinating shard runs the transaction, and write-backs
// then return the new values and unlock the keys. A "look" reads and watches keys without locking
// them, for reads and blocked commands.

// Node is what a Coordinator needs from the local node. All methods are safe for concurrent use.
type Node interface {
	ID() string
	// Map returns the current slot map.
	Map() *slots.Map
	Mux() *peer.Mux
	// Led returns the local replica of a shard if it is the serving primary. Otherwise it returns a
	// nil interface, never one that holds a nil pointer.
	Led(group uint32) Group
	// Leader returns the remote node that is a shard's primary, or nil if none is known.
	Leader(group uint32) *slots.Node
	// Shard returns a handle that sends commands to a shard's primary, whether local or remote.
	Shard(group uint32) Shard
	// Subscribe waits until this node's tracking clients have been notified of all changes in a
	// shard so far, and subscribes to later ones. It does nothing if no client uses tracking.
	Subscribe(group uint32) error
	// Watched splits a session's WATCH state into one part per shard.
	Watched(w *fsm.Watch) []WatchedPart
	// HeldWatch returns the watch that this node holds for a session of the given node, which may
	// be this one. It returns nil if there is none.
	HeldWatch(node string, number uint64) *fsm.Watch
	// Spawn runs f in a goroutine that shutdown waits for. It returns false if the node is closed.
	Spawn(f func()) bool
	// Stopping returns a channel that is closed when shutdown begins.
	Stopping() <-chan struct{}
}

// WatchedPart describes the keys that a session watches in one shard.
type WatchedPart struct {
	Group  uint32
	Keys   []fsm.NeededKey
	Node   string // holds the watch; the shard's primary when the watch began
	Number uint64 // identifies the watch on that node
	Broken bool   // a key is known to have changed
}

// Shard sends commands to a shard's primary, whether local or remote.
type Shard interface {
	// Do is like transport.Group.Do. The shard checks only its own part of a transaction's Watch.
	Do(u *fsm.Unit) error
}

// Group is a primary's side of cross-shard transactions. store.Participant documents the methods:
// Lend locks and transfers keys, TakeBack writes them back and unlocks them, Loans lists the key
// locks, and Debts lists the pending write-backs.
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

// Options configures a Coordinator.
type Options struct {
	Machine      fsm.Options // the shards' options, for the scratch state machines that run reads
	Logger       hclog.Logger
	RetriesEnded func() bool // reports whether failed attempts must not be retried; it may be nil
	// ReserveAt reserves memory for a large command on other nodes, until release is called. If shard
	// is not zero, only the nodes that apply its log count. It may block, and may be nil.
	ReserveAt func(nodes []string, shard uint32, bytes int64) (release func(), ok bool)
}

// Coordinator drives the cross-shard transactions of this node's clients. It also completes the
// write-backs and resolves the old key locks of the shards that this node leads. It is safe for
// concurrent use.
type Coordinator struct {
	n           Node
	opt         Options
	alive       context.Context // It ends when the node stops, so that no call delays that.
	close       context.CancelFunc
	scratchPool *fsm.ScratchPool
	chunked     shardrpc.Messages
	ticks       ticks
	waitQueues  waitQueues
	batcher     batcher
	rejected    rejected
	running     chan struct{} // see admit
	backlogged  chan struct{} // See backlogTurn.
	copying     atomic.Int64  // See copyBudgetDivisor.
	large       largeValues
	links       knownLinks
	serving     serving
	later       later
	transfers   transfers
	completions sync.Map     // from a transaction's ID to its inbox.arrivals
	values      atomic.Int64 // bytes of transferred values held for running transactions

	// Budgets for the values that are copied for this node's reads, and for those of other nodes.
	// They are separate, because a read keeps its memory while it waits for another node. With one
	// budget, two nodes could wait for each other.
	ownReads, servedReads *budget.Budget

	keyMemory *budget.Budget // See keyMemoryLimit.

	mu           sync.Mutex              // guards the fields below; no other lock is taken under it, except later.mu
	number       uint64                  // last number given to a remote look
	ours         map[string]struct{}     // IDs of the transactions that this node is driving
	pendingLocks map[lockID]*pendingLock // unanswered lock requests to other nodes
	looks        map[uint64]*look        // remote looks of blocked commands
	recoverers   map[uint32]*recoverer   // for shards with key locks or pending write-backs
}

// retryLimit is how long a command is retried after transient errors. As for single-shard commands,
// it covers several elections. Time spent waiting for locks does not count.
const retryLimit = retry.BudgetTime

// retryAfter is the pause between two attempts.
const retryAfter = 3 * time.Millisecond

// New returns the coordinator of a node.
func New(n Node, o Options) *Coordinator {
	if o.Logger == nil {
		o.Logger = hclog.NewNullLogger()
	}
	limit := func() int64 { return min(maxValues, headroom.Working()/16) }
	alive, cancel := context.WithCancel(context.Background())
	return &Coordinator{n: n, opt: o, alive: alive, close: cancel, scratchPool: fsm.NewScratchPool(o.Machine), later: later{wake: make(chan struct{}, 1)}, large: largeValues{threshold: knob.LargeValue.Of(largeBytes)},
		// Other nodes may still hold the numbers of an earlier process.
		number:  rand.Uint64() >> 2,
		running: make(chan struct{}, maxRunningBatches), backlogged: make(chan struct{}, 1),
		ownReads: budget.Following(limit), servedReads: budget.Following(limit), keyMemory: budget.Following(keyMemoryLimit),
		ours: map[string]struct{}{}, pendingLocks: map[lockID]*pendingLock{}, looks: map[uint64]*look{}, recoverers: map[uint32]*recoverer{}}
}

// Do runs a unit with exactly one command or transaction, whose keys are in several shards. On
// success, the replies are in u.Reply. After an error, nothing was written, unless the error is
// store.ErrUncertain. See transport.Group.
func (l *Coordinator) Do(u *fsm.Unit) error {
	if at := rules.OrFirst(l.n.Map().Level); !at.Has(rules.LendsKeys) {
		return &rules.NeededError{What: "a command with keys in several groups", Level: rules.LendsKeys, Now: at}
	}
	release, ok := l.admitKeys(u)
	if !ok {
		return nil
	}
	defer release()
	s := &operation{Unit: u}
	if u.Waiter != nil {
		return l.block(s)
	}
	return l.run(s)
}

// run executes a non-blocking operation. It first tries a read-only one without locks.
func (l *Coordinator) run(s *operation) error {
	if s.Tracked() {
		if err := l.subscribe(s); err != nil {
			return err
		}
	}
	// A Movable operation only reads values, so it can run on copies of them and check afterwards
	// that none has changed. One that holds the lock on all keys (Held; see store/all_keys_lock.go)
	// takes key locks instead, because shards fail every such optimistic read while that lock is
	// held.
	if s.Ops[0].Movable() && s.Held == 0 {
		if done, err := l.read(s); done {
			return err
		}
	}
	return l.transact(s)
}

// subscribe subscribes to invalidations from all shards of an operation. It must precede the read
// of a client with CLIENT TRACKING, which could otherwise cache a value and never learn of its
// change.
func (l *Coordinator) subscribe(s *operation) error {
	return l.retryUntil(s.Budget, func() (time.Duration, error) {
		parts, err := l.namedParts(s)
		for i := range parts {
			if err == nil {
				err = l.n.Subscribe(parts[i].group)
			}
		}
		return 0, err
	})
}

// later queues functions that their callers cannot run because they hold a shard's mutex.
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

// runLater starts a goroutine for each queued function. Owned by Node. It stops when n.Stopping()
// closes; Close waits.
func (l *Coordinator) runLater() {
	defer l.close()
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
