package lending

import (
	"errors"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/budget"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
	"github.com/quorate/quorate/store"
)

// A command such as BLPOP that blocks on keys of several shards waits in the queues of those shards,
// among the commands that need only one (fsm.Waiters). The shards alone decide when a key can serve
// it, and in which order. They do not run it, because two could do so at once. They tell the client's
// node that its turn has come at a key (fsm/wait_remote.go), and the node runs it on that key without
// blocking.
//
// The alternative was for the node to watch the keys, and to try the command on copies of their values
// after each change. It then needs its own queue, and its own rules for commands that become ready
// through time alone. block_legacy.go has what lower feature levels still need of that.

// blocked is a command that waits for keys of several shards.
type blocked struct {
	l      *Coordinator
	waiter *fsm.Waiter
	what   *fsm.Blocked
	reply  *resp.Writer // template for its reply writers
	client int64

	partition partition      // the awaited keys by shard
	place     *fsm.Place     // in the shards' queues; nil only below rules.OneWait
	position  *queuePosition // only below rules.OneWait
	looks     []*look        // the watches that hold its place
	linedUp   bool           // none of them is known to have ended
	woken     bool           // since it was last tried on all its keys

	wake       chan struct{} // capacity 1: a shard has lost the watch, or the command would fail
	turn       chan string   // capacity 1: it is the command's turn at this key
	endRequest chan fsm.End  // capacity 1: the session wants to end the wait
	retries    retry.Budget  // of the next pop; a request to end the wait exhausts it
}

// blockedRecheck is how often a command renews its places, because a node that considers this one
// disconnected drops them.
const blockedRecheck = 10 * time.Second

// block runs a blocking command if it can be served now, and otherwise starts its wait.
//
// Neither its timeout nor a shutdown can end a command before it waits, so a write does not try again
// if another client was faster.
func (l *Coordinator) block(s *operation) error {
	u, arrived := s.Unit, time.Now()
	w, to := u.Waiter, u.Reply
	defer func() { u.Waiter, u.Reply = w, to }()
	for {
		what, poppable, err := l.wouldWait(s)
		if err != nil {
			return err
		}
		if what == nil {
			if served, err := l.serveNow(s, to); served || err != nil {
				return err
			}
			what = l.waitOfWrite(s)
		}
		for _, key := range poppable {
			if served, err := l.popNow(u, what.At(key), to); served || err != nil {
				return err
			}
		}
		if what != nil {
			return l.beginWait(u, w, what, arrived)
		}
	}
}

// abandoned reports whether the client has disconnected. An election can delay reading the keys, and the
// session reads from its connection again only when the command has begun to wait.
func abandoned(u *fsm.Unit) bool { return u.Abandoned != nil && u.Abandoned() }

// serveNow runs a blocking command without blocking, and appends its reply unless it finds nothing.
func (l *Coordinator) serveNow(s *operation, to *resp.Writer) (served bool, err error) {
	if abandoned(s.Unit) {
		return false, store.ErrAbandoned
	}
	s.Waiter, s.Reply = nil, to.Derive() // The reply is needed even if the client discards it.
	if err := l.run(s); err != nil || isNull(s.Reply.Buf) {
		return false, err
	}
	to.Append(s.Reply)
	return true, nil
}

// popNow is like serveNow for one, which is the command of u with only one of its keys.
//
// A transaction on all keys would be atomic. But consumers that find the keys locked would then lock
// them too, and between distant nodes they would keep each other and the producers waiting.
func (l *Coordinator) popNow(u *fsm.Unit, one fsm.Op, to *resp.Writer) (served bool, err error) {
	op := &u.Ops[0]
	defer func(all fsm.Op) { op.Args, op.Sent, op.Across, op.Slot = all.Args, all.Sent, all.Across, all.Slot }(*op)
	op.Args, op.Sent, op.Across, op.Slot = one.Args, nil, one.Across, one.Slot
	return l.serveNow(&operation{Unit: u}, to)
}

func (l *Coordinator) waitOfWrite(s *operation) *fsm.Blocked {
	return l.scratchPool.WaitOfWrite(&s.Ops[0], l.n.Map().Level, time.Now().UnixMilli())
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

// wouldWait returns what a command must wait for, or nil if it should run now on all its keys. A pop
// should first try the poppable keys. XREAD resolves "$" here, so the keys are read at a single instant
// if possible.
func (l *Coordinator) wouldWait(s *operation) (what *fsm.Blocked, poppable []string, err error) {
	failed := 0
	err = l.retryUntil(s.Budget, func() (time.Duration, error) {
		what, poppable = nil, nil
		if failed++; failed > maxBlockedLooks {
			return 0, nil // Run it as a transaction, which queues for the locks.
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
			return 0, errLocked
		}
		values := valuesOf(looks)
		if what, _, err = l.scratchPool.Wait(&s.Ops[0], nil, values, l.n.Map().Level, time.Now().UnixMilli()); err == nil && what == nil {
			if pop := l.waitOfWrite(s); pop.Poppable(values) != nil {
				what, poppable = pop, pop.Poppable(values)
			}
		}
		if what == nil {
			l.unwatch(looks) // The command will read the keys again when it runs.
			return 0, err
		}
		same, err := l.unchanged(looks)
		// Accept changed keys after maxLooks attempts, because a busy stream is never unchanged.
		if err == nil && !same && failed < maxLooks && poppable == nil {
			err = errRetry
		}
		return 0, err
	})
	return what, poppable, err
}

// offer sends v unless the channel is full. Its callers may hold a lock.
func offer[T any](c chan<- T, v T) {
	select {
	case c <- v:
	default:
	}
}

func (l *Coordinator) beginWait(u *fsm.Unit, w *fsm.Waiter, what *fsm.Blocked, arrived time.Time) error {
	b := &blocked{l: l, waiter: w, what: what, reply: u.Reply.Derive(), client: u.Client,
		wake: make(chan struct{}, 1), turn: make(chan string, 1), endRequest: make(chan fsm.End, 1)}
	what.Op.Before = w.Before
	if l.n.Map().Level.Has(rules.OneWait) {
		b.place = &fsm.Place{At: time.Now().UnixMilli(), Client: w.Client, Turn: b.call,
			Cmd: what.Op.Cmd, Args: what.Op.Args, DB: what.Op.DB}
		// A client that counts as blocked should already have its place. run repeats a failed attempt.
		_ = b.lineUp()
	} else {
		b.enterLegacy()
	}
	if abandoned(u) {
		b.leave()
		return store.ErrAbandoned
	}
	w.SetArgs(what.Op.Args)
	left := max(what.Timeout-time.Since(arrived).Milliseconds(), min(what.Timeout, 1)) // 0 means no limit.
	w.Elsewhere(int(hashslot.Of(what.Keys[0])), left, b.end)
	// Owned by Node. It stops when the command was served, its session ends the wait, or n.Stopping() closes; Close waits.
	if !l.n.Spawn(b.run) {
		b.leave()
		w.Finish(fsm.Failed, nil, 0, store.ErrClosed)
	}
	return nil
}

// end asks run to end the wait. A pop that is in progress still completes, but is not sent again: after
// an election, its client may have disconnected, and the element would be lost.
func (b *blocked) end(e fsm.End) {
	offer(b.endRequest, e)
	b.retries.Exhaust()
}

// call implements fsm.Place.Turn. It is dropped if a turn at another key is pending.
func (b *blocked) call(key string) { offer(b.turn, key) }

// leave gives up the command's places.
func (b *blocked) leave() {
	b.l.unwatch(b.looks)
	b.position.leave()
}

// run is the goroutine of a waiting command. It runs the command whenever that is worthwhile, until
// no other client was faster, and reports the outcome to the session.
func (b *blocked) run() {
	defer b.leave()
	for {
		op, e, err := b.await()
		u := &fsm.Unit{Ops: []fsm.Op{op}, Reply: b.reply.Derive(), Client: b.client, Budget: &b.retries}
		if e == fsm.Waiting && err == nil {
			if err = b.l.run(&operation{Unit: u}); err == nil && isNull(u.Reply.Buf) {
				continue
			}
		}
		switch ending := e != fsm.Waiting || len(b.endRequest) > 0; {
		case ending && (errors.Is(err, store.ErrNotLeader) || errors.Is(err, store.ErrNoQuorum)):
			b.waiter.Finish(fsm.Deposed, nil, 0, nil) // Finish reports the requested end.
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
			b.waiter.Finish(fsm.Served, u.Reply.Buf, u.Index, nil)
		}
		return
	}
}

// await returns the operation to run, unless the session ends the wait first (e) or an error occurs.
func (b *blocked) await() (op fsm.Op, e fsm.End, err error) {
	e, err = b.awaitLegacy()
	for op.Cmd == nil && e == fsm.Waiting && err == nil {
		op, e, err = b.round()
		b.retries.Refill()                            // This precedes the check below, so it cannot undo a request.
		if b.linedUp = false; len(b.endRequest) > 0 { // Do not take an element for a client that has left.
			e = <-b.endRequest
		}
	}
	return op, e, err
}

// round renews the command's places if necessary, and waits for one event. op is zero unless the
// command should run.
func (b *blocked) round() (op fsm.Op, e fsm.End, err error) {
	if !b.linedUp {
		if err := b.l.retryUntil(nil, func() (time.Duration, error) { return 0, b.lineUp() }); err != nil {
			return op, e, err
		}
	}
	pause := knob.ReviewWaiters.Time(blockedRecheck)
	switch {
	case !b.linedUp:
		pause = retryAfter // The keys are locked.
	case b.woken || b.place == nil:
		// The command fails with its first error in the order of its keys, which no shard knows.
		b.woken = false
		all := &fsm.Unit{Ops: []fsm.Op{b.what.Op}}
		if what, poppable, err := b.l.wouldWait(&operation{Unit: all}); what == nil || poppable != nil || err != nil {
			return b.what.Op, e, err
		}
	}
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case key := <-b.turn:
		op = b.what.At(key)
	case <-b.wake:
		b.woken = true
	case <-timer.C:
	case e = <-b.endRequest:
	case <-b.l.n.Stopping():
		err = store.ErrClosed
	}
	return op, e, err
}

// lineUp puts the command into the queues of its keys, in place of its earlier places. It leaves
// linedUp false if a key is locked.
func (b *blocked) lineUp() error {
	select { // The new places repeat a turn that is still due.
	case <-b.turn:
	default:
	}
	parts, err := b.partition.in(b.l.n.Map(), &b.what.Op, func() []fsm.NeededKey {
		keys := make([]fsm.NeededKey, len(b.what.Keys))
		for i, k := range b.what.Keys {
			keys[i] = fsm.NeededKey{DB: b.what.Op.DB, Key: k, NoValue: true, Counted: true}
		}
		return keys
	})
	if err != nil {
		return err
	}
	meter := b.l.ownReads.NewMeter(budget.Repeatable)
	defer meter.Close()
	looks, ok, err := b.l.lookAt(meter, parts, func() { offer(b.wake, struct{}{}) }, b.place)
	if b.linedUp = ok; ok {
		b.l.unwatch(b.looks) // Only now, so that no later command overtakes this one.
		b.looks = looks
	}
	return err
}
