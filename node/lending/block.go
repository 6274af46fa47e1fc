package lending

import (
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// A command such as BLPOP that blocks on keys of several shards waits at its client's node. If the
// shards popped elements for it, two could do so at once. They therefore only send notifications,
// and the node then runs the command as a non-blocking transaction.
//
// Each shard reads and watches the keys in one step (a look; see read.go), so no change is missed.
// It serves a key's local waiters and notifies its remote ones one at a time, in order of arrival
// (fsm/wait_remote.go).
//
// The node has its own queue too, for commands that compete for the same elements (waitQueues).
// Only the first few in it contact the shards, so that one pushed element does not wake them all.

// blocked is a command that waits for keys of several shards.
type blocked struct {
	l         *Coordinator
	waiter    *fsm.Waiter
	what      *fsm.Blocked
	partition partition      // the awaited keys by shard
	position  *queuePosition // in this node's queue for the same elements
	place     *fsm.Place     // in the shards' queues; nil unless it pops a list or sorted set
	looks     []*look        // current watches, which hold its place in the shards' queues
	reply     *resp.Writer   // template for its reply writers
	client    int64

	wake       chan struct{} // capacity 1: a key may have changed
	turn       chan string   // capacity 1: it is the command's turn at this key
	endRequest chan fsm.End  // capacity 1: the session wants to end the wait

	next fsm.Op // the operation to run after waking
}

// blockedRecheck is how often a command rereads its keys without a notification, because a node
// that considers this one disconnected drops its watches.
const blockedRecheck = 10 * time.Second

// turnTimeout is how long a command waits for its turn at a non-empty key before it runs anyway.
const turnTimeout = 20 * time.Millisecond

// block runs a blocking command if it can be served now, and otherwise starts its wait.
func (l *Coordinator) block(s *operation) error {
	u := s.Unit
	w, to := u.Waiter, u.Reply
	defer func() { u.Waiter, u.Reply = w, to }()
	for {
		what, err := l.wouldWait(s)
		if err != nil {
			return err
		}
		if what != nil {
			l.beginWait(u, w, what)
			return nil
		}
		u.Waiter, u.Reply = nil, to.Derive() // The reply is needed even if the client discards it.
		if err := l.run(s); err != nil {
			return err
		}
		if !isNull(u.Reply.Buf) { // A null reply means that another client was faster.
			to.Append(u.Reply)
			return nil
		}
	}
}

// isNull reports whether a blocking command has found nothing.
func isNull(reply []byte) bool {
	switch string(reply) {
	case "*-1\r\n", "$-1\r\n", "_\r\n":
		return true
	}
	return false
}

// maxBlockedLooks is how often a blocking command may find its keys locked before it queues for them.
const maxBlockedLooks = 20

// wouldWait returns what a command must wait for, or nil if it should run now. XREAD resolves "$"
// here, so the keys are read at a single instant if possible.
func (l *Coordinator) wouldWait(s *operation) (what *fsm.Blocked, err error) {
	failed := 0
	err = l.retryUntil(s.Budget, func() (time.Duration, error) {
		if failed++; failed > maxBlockedLooks {
			what = nil // Run it as a transaction, which queues for the locks.
			return 0, nil
		}
		parts, err := l.partsOf(s)
		if err != nil || len(parts) == 0 {
			return 0, err // A command without keys has invalid arguments.
		}
		meter := l.ownReads.NewMeter(budget.Repeatable)
		defer meter.Close()
		looks, ok, err := l.lookAt(meter, parts, nil, nil)
		if err != nil {
			return 0, err
		}
		if !ok {
			return 0, errRetry
		}
		if what, _, err = l.scratchPool.Wait(&s.Ops[0], nil, valuesOf(looks), l.n.Map().Level, time.Now().UnixMilli()); err != nil || what == nil {
			l.unwatch(looks) // The command will read the keys again when it runs.
			return 0, err
		}
		same, err := l.unchanged(looks)
		// Accept changed keys after maxLooks attempts, because a busy stream is never unchanged.
		if err == nil && !same && failed < maxLooks {
			err = errRetry
		}
		return 0, err
	})
	return what, err
}

func (l *Coordinator) beginWait(u *fsm.Unit, w *fsm.Waiter, what *fsm.Blocked) {
	b := &blocked{l: l, waiter: w, what: what, reply: u.Reply.Derive(), client: u.Client,
		wake: make(chan struct{}, 1), turn: make(chan string, 1), endRequest: make(chan fsm.End, 1)}
	what.Op.Before = w.Before
	b.place = what.Place(time.Now().UnixMilli(), w.Client)
	// If the shards queue the waiters, several of this node's may be active at once. Otherwise only
	// the first is, to preserve their order.
	together := 1
	if b.place != nil {
		b.place.Turn = func(key string) {
			select {
			case b.turn <- key:
			default: // A turn at another key is already pending.
			}
		}
		together = l.activeWaiters
	}
	// Join the queue before Spawn, because goroutines start in any order.
	b.position = l.waitQueues.enter(b.queueName(), together)
	w.Elsewhere(int(hashslot.Of(what.Keys[0])), what.Timeout, func(e fsm.End) { // called under a lock
		select {
		case b.endRequest <- e:
		default:
		}
	})
	// Owned by Node. It stops when the command was served, its session ends the wait, or n.Stopping() closes; Close waits.
	if !l.n.Spawn(b.run) {
		b.position.leave()
		w.Finish(fsm.Failed, nil, 0, store.ErrClosed)
	}
}

// privateQueues numbers the queues that hold a single command.
var privateQueues atomic.Uint64

// queueName returns the name of the command's waitQueue. Commands that compete for the same
// elements share one.
func (b *blocked) queueName() string {
	op := &b.what.Op
	var s strings.Builder
	fmt.Fprintf(&s, "%s %d ", op.Cmd.Group, op.DB)
	switch op.Cmd.Name {
	case "XREAD": // It consumes nothing, so it competes with no other command.
		fmt.Fprintf(&s, "%d", privateQueues.Add(1))
		return s.String()
	case "XREADGROUP":
		fmt.Fprintf(&s, "%q ", op.Args[2])
	}
	for _, k := range b.what.Keys {
		fmt.Fprintf(&s, "%q ", k)
	}
	return s.String()
}

// run is the goroutine of a waiting command. Once the command is active in this node's queue, it
// waits for the keys and runs, and repeats that if another client was faster. It then reports the
// outcome to the session.
func (b *blocked) run() {
	defer b.position.leave()
	defer func() { b.l.unwatch(b.looks) }()
	select {
	case <-b.position.turn:
	case e := <-b.endRequest:
		b.waiter.Finish(e, nil, 0, nil)
		return
	case <-b.l.n.Stopping():
		b.waiter.Finish(fsm.Failed, nil, 0, store.ErrClosed)
		return
	}
	for {
		reply, e, err := b.await()
		u := &fsm.Unit{Ops: []fsm.Op{b.next}, Reply: b.reply.Derive(), Client: b.client}
		if e == fsm.Waiting && err == nil && reply == nil {
			if err = b.l.run(&operation{Unit: u}); err == nil && isNull(u.Reply.Buf) {
				continue
			}
			reply = u.Reply.Buf
		}
		switch {
		case err != nil:
			b.waiter.Finish(fsm.Failed, nil, 0, err)
		case e != fsm.Waiting:
			b.waiter.Finish(e, nil, 0, nil)
		case u.Ops[0].Result.Status == fsm.Skipped:
			b.waiter.Finish(fsm.Deposed, nil, 0, nil) // The session sends the command again.
		default:
			if b.waiter.Found != nil {
				b.waiter.Found()
			}
			b.waiter.Finish(fsm.Served, reply, u.Index, nil)
		}
		return
	}
}

// await waits until the command is worth running, the session ends the wait (e), or the command
// fails (an error reply, or err).
func (b *blocked) await() (reply []byte, e fsm.End, err error) {
	for e == fsm.Waiting && err == nil {
		var nothing bool
		err = b.l.retryUntil(nil, func() (time.Duration, error) {
			nothing, reply, e, err = b.watch()
			return 0, err
		})
		if !nothing {
			break
		}
	}
	return reply, e, err
}

// watch is one round of await: it reads the keys and, if necessary, waits for a notification. The
// first result is true if another round must follow. The other results are those of await.
func (b *blocked) watch() (nothing bool, reply []byte, e fsm.End, err error) {
	select { // Discard notifications from earlier looks.
	case <-b.wake:
	default:
	}
	select {
	case <-b.turn:
	default:
	}
	b.next = b.what.Op
	parts, err := b.partition.in(b.l.n.Map(), &b.what.Op, func() []fsm.NeededKey {
		keys := make([]fsm.NeededKey, len(b.what.Keys))
		for i, k := range b.what.Keys {
			keys[i] = fsm.NeededKey{DB: b.what.Op.DB, Key: k}
		}
		return keys
	})
	if err != nil {
		return false, nil, fsm.Waiting, err
	}
	meter := b.l.ownReads.NewMeter(budget.Repeatable)
	defer meter.Close()
	looks, ok, err := b.l.lookAt(meter, parts, func() { // called under a lock
		select {
		case b.wake <- struct{}{}:
		default:
		}
	}, b.place)
	if err != nil {
		return false, nil, fsm.Waiting, err
	}
	review, there := knob.ReviewWaiters.Time(blockedRecheck), false
	if ok {
		b.l.unwatch(b.looks) // Only now, so that the new looks keep the queue position.
		b.looks = looks
		again, gone, err := b.l.scratchPool.Wait(&b.what.Op, b.what, valuesOf(looks), b.l.n.Map().Level, time.Now().UnixMilli())
		for _, k := range looks {
			k.values = nil // The wait needs only the watches.
		}
		// again is nil if the command could be served now. It then runs at once, unless it has a
		// place in the shards' queues and must wait for its turn. gone is an error reply.
		if err != nil || gone != nil || again == nil && b.place == nil {
			return false, gone, fsm.Waiting, err
		}
		if there = again == nil; there {
			review = turnTimeout
		}
	} else {
		review = retryAfter // The keys are locked.
	}
	meter.Close()
	timer := time.NewTimer(review)
	defer timer.Stop()
	select {
	case <-b.wake:
	case key := <-b.turn:
		b.next = b.what.At(key)
		return false, nil, fsm.Waiting, nil
	case <-timer.C:
		return !there, nil, fsm.Waiting, nil
	case e = <-b.endRequest:
		return false, nil, e, nil
	case <-b.l.n.Stopping():
		return false, nil, fsm.Waiting, store.ErrClosed
	}
	return true, nil, fsm.Waiting, nil
}
