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

// A command that is blocked on keys of several groups waits at its client's node. If groups popped elements for it, two could do
// so at the same time. They only say that a key was touched, and the node runs the command as a transaction that doesn't wait. It
// looks at the keys after the groups have begun to watch them, so that nothing comes in between. Each group calls those who wait for a key one after
// the other, in the order in which they came, and serves its own waiters in between (fsm/wait_remote.go).

// blocked is a client's command that waits for keys of several groups.
type blocked struct {
	l        *Coordinator
	waiter   *fsm.Waiter
	what     *fsm.Blocked
	looked   division       // of the keys that it waits for
	position *queuePosition // in the line of those who take the same elements
	place    *fsm.Place     // among all who wait for the keys; nil: it takes nothing from others
	looks    []*look        // at the keys: they keep the place
	reply    *resp.Writer   // the model for its replies
	client   int64

	wake  chan struct{} // capacity 1: a key was touched
	turn  chan string   // capacity 1: it is the command's turn at this key
	asked chan fsm.End  // capacity 1: the wait is to end

	next fsm.Op // the step that is worth running
}

// reviewBlocked is after what time a command looks again although nobody has called it: a node that takes this one for gone forgets what it
// watches for it.
const reviewBlocked = 10 * time.Second

// turnComes is how long a command waits for its turn at a key at which there is something.
const turnComes = 20 * time.Millisecond

// block runs a unit whose command may wait, or has it wait.
func (l *Coordinator) block(s *step) error {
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
		u.Waiter, u.Reply = nil, to.Derive() // what it finds counts also if nobody wants to know
		if err := l.run(s); err != nil {
			return err
		}
		if !isNull(u.Reply.Buf) { // else another client was faster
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

// wouldWait returns what a command waits for; nil: it doesn't wait. XREAD may say "what comes from now on", so this is as of one moment
// if possible.
func (l *Coordinator) wouldWait(s *step) (what *fsm.Blocked, err error) {
	failed := 0
	err = l.retryUntil(s.Budget, func() (time.Duration, error) {
		if failed++; failed > maxBlockedLooks {
			what = nil
			return 0, nil
		}
		parts, err := l.partsOf(s)
		if err != nil || len(parts) == 0 {
			return 0, err // its arguments are wrong
		}
		meter := l.ownReads.NewMeter(budget.Repeatable)
		defer meter.Close()
		looks, ok, err := l.lookAt(meter, parts, nil, nil)
		if err != nil {
			return 0, err
		}
		if !ok {
			return 0, errAgain
		}
		if what, _, err = l.scratchPool.Wait(&s.Ops[0], nil, valuesOf(looks), l.n.Map().Level, time.Now().UnixMilli()); err != nil || what == nil {
			l.leave(looks) // a command that found something runs as a transaction, which looks again
			return 0, err
		}
		same, err := l.unchanged(looks)
		if err == nil && !same && failed < maxLooks { // A busy stream would never be unchanged.
			err = errAgain
		}
		return 0, err
	})
	return what, err
}

func (l *Coordinator) beginWait(u *fsm.Unit, w *fsm.Waiter, what *fsm.Blocked) {
	b := &blocked{l: l, waiter: w, what: what, reply: u.Reply.Derive(), client: u.Client,
		wake: make(chan struct{}, 1), turn: make(chan string, 1), asked: make(chan fsm.End, 1)}
	what.Op.Before = w.Before
	b.place = what.Place(time.Now().UnixMilli(), w.Client)
	together := 1
	if b.place != nil {
		b.place.Turn = func(key string) {
			select {
			case b.turn <- key:
			default: // at another one
			}
		}
		together = l.places
	}
	b.position = l.lines.enter(b.line(), together)                              // here: goroutines begin in any order
	w.Elsewhere(int(hashslot.Of(what.Keys[0])), what.Timeout, func(e fsm.End) { // called under a lock
		select {
		case b.asked <- e:
		default:
		}
	})
	// Owned by Node. It stops when the command was served, its session ends the wait, or n.Stopping() closes; Close waits.
	if !l.n.Spawn(b.run) {
		b.position.leave()
		w.Finish(fsm.Failed, nil, 0, store.ErrClosed)
	}
}

// nobodyElse numbers lines of one.
var nobodyElse atomic.Uint64

// line returns the name of the line in which the command waits: of those that take the same elements.
func (b *blocked) line() string {
	op := &b.what.Op
	var s strings.Builder
	fmt.Fprintf(&s, "%s %d ", op.Cmd.Group, op.DB)
	switch op.Cmd.Name {
	case "XREAD": // takes nothing from the others
		fmt.Fprintf(&s, "%d", nobodyElse.Add(1))
		return s.String()
	case "XREADGROUP":
		fmt.Fprintf(&s, "%q ", op.Args[2])
	}
	for _, k := range b.what.Keys {
		fmt.Fprintf(&s, "%q ", k)
	}
	return s.String()
}

func (b *blocked) run() {
	defer b.position.leave()
	defer func() { b.l.leave(b.looks) }()
	select {
	case <-b.position.turn:
	case e := <-b.asked:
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
			if err = b.l.run(&step{Unit: u}); err == nil && isNull(u.Reply.Buf) {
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

// await returns when there may be something for the command, when it is to end, or with the error reply that ends it.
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

// watch looks at the keys, and if there is nothing it waits until one of them is touched.
func (b *blocked) watch() (nothing bool, reply []byte, e fsm.End, err error) {
	select { // of an earlier look
	case <-b.wake:
	default:
	}
	select {
	case <-b.turn:
	default:
	}
	b.next = b.what.Op
	parts, err := b.looked.in(b.l.n.Map(), &b.what.Op, func() []fsm.NeededKey {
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
	review, there := knob.ReviewWaiters.Time(reviewBlocked), false
	if ok {
		b.l.leave(b.looks) // behind the new ones, which take its place
		b.looks = looks
		again, gone, err := b.l.scratchPool.Wait(&b.what.Op, b.what, valuesOf(looks), b.l.n.Map().Level, time.Now().UnixMilli())
		for _, k := range looks {
			k.values = nil // The wait needs only the watches.
		}
		if err != nil || gone != nil || again == nil && b.place == nil {
			return false, gone, fsm.Waiting, err
		}
		if there = again == nil; there {
			review = turnComes
		}
	} else {
		review = retryAfter // the keys are on loan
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
	case e = <-b.asked:
		return false, nil, e, nil
	case <-b.l.n.Stopping():
		return false, nil, fsm.Waiting, store.ErrClosed
	}
	return true, nil, fsm.Waiting, nil
}
