package forward

import (
	"encoding/binary"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// This file is the session's side of forwarded blocking commands such as BLPOP. Such a command
// blocks at the primary, which reports the result to the session's node. On a timeout or
// disconnect, that node asks the primary to end the wait. Only the primary decides a race between
// that request and a push, so the race cannot lose a popped element.

// remoteWait is a forwarded command that may block at another node.
type remoteWait struct {
	node string
	// notify delivers the CLIENT TRACKING invalidations that precede the result. It is set before
	// the command is sent.
	notify func(*waitEnd)

	// Guarded by Group.mu.
	late   time.Time   // When node was seen to be no longer the primary, or zero.
	waiter *fsm.Waiter // Set once the command is known to have blocked.
	ended  *waitEnd    // A result that arrived before waiter was set.

	// unmentioned is the time since the primary last listed the wait in SvcOrphans. It is counted
	// in ticks, so a pause of this process adds nothing.
	unmentioned time.Duration
}

// waitEnd is the result of a blocked command.
type waitEnd struct {
	end   fsm.End
	index uint64
	reply []byte
	err   error

	noticeMark    uint64 // as in answer
	notifications []byte
}

// registerWait registers a wait before its command is sent, because the result may overtake the
// response to the batch. It returns the wait and its number.
func (f *Group) registerWait(node string, subscription uint64, u *fsm.Unit) (uint64, *remoteWait) {
	f.mu.Lock()
	defer f.mu.Unlock()
	number := f.fw.next.Add(1)
	ops := make([]fsm.Op, len(u.Ops))
	ops[len(ops)-1].Before = u.Waiter.Before
	unit := &fsm.Unit{Ops: ops, Client: u.Client} // The session reuses u.
	w := &remoteWait{node: node, notify: func(how *waitEnd) {
		if how.noticeMark > 0 || len(how.notifications) > 0 {
			f.deliverUpTo(subscription, how.noticeMark, how.notifications, unit)
		}
	}}
	if f.waits == nil {
		f.waits = map[uint64]*remoteWait{}
	}
	f.waits[number] = w
	return number, w
}

// unregisterWait removes the wait of a command that has failed or did not block.
func (f *Group) unregisterWait(number uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.waits, number)
}

// beginWait blocks the session's waiter until the primary reports the result, which may already
// have arrived. end asks the primary to end the wait.
func (f *Group) beginWait(number uint64, w *remoteWait, waiter *fsm.Waiter, a answer, end func(fsm.End)) {
	waiter.Elsewhere(a.slot, a.timeout, end)
	f.mu.Lock()
	w.waiter = waiter
	ended := w.ended
	if f.waits[number] != w && ended == nil {
		ended = &waitEnd{end: fsm.Failed, err: store.ErrUncertain} // The node was lost meanwhile.
	}
	if ended != nil {
		delete(f.waits, number)
	}
	guard := ended == nil && !f.guarded
	f.guarded = f.guarded || guard
	f.mu.Unlock()
	if guard {
		f.fw.n.Spawn(f.guardWaits)
	}
	if ended != nil {
		w.notify(ended)
		waiter.Finish(ended.end, ended.reply, ended.index, ended.err)
	}
}

// formerPrimaryTimeout is how long a former primary has to report the results of its blocked
// commands.
const formerPrimaryTimeout = 2 * time.Second

// guardWaits fails blocked commands whose result will not arrive: those at a former primary that
// hangs with its connections open, and those that the primary no longer lists (wait_orphans.go).
//
// Owned by Node. It stops when no remote wait is left, or on shutdown; Close waits.
func (f *Group) guardWaits() {
	tick := time.NewTicker(formerPrimaryTimeout / 4)
	defer tick.Stop()
	for {
		select {
		case <-f.fw.n.Stopping():
			return
		case now := <-tick.C:
			leader, known := "", f.Here() != nil
			if to := f.Leader(); !known && to != nil {
				leader, known = to.ID, true
			}
			var ended []uint64
			mentions := f.fw.n.Map().Level.Has(rules.OrphanedWaits)
			f.mu.Lock()
			if len(f.waits) == 0 {
				f.guarded = false
				f.mu.Unlock()
				return
			}
			for number, w := range f.waits {
				if mentions && w.waiter != nil {
					w.unmentioned += formerPrimaryTimeout / 4
				}
				switch {
				case w.unmentioned > forgottenAfter:
					ended = append(ended, number)
				case !known:
				case w.node == leader:
					w.late = time.Time{}
				case w.late.IsZero():
					w.late = now
				case now.Sub(w.late) > formerPrimaryTimeout:
					ended = append(ended, number)
				}
			}
			f.mu.Unlock()
			for _, number := range ended {
				f.finishWait(number, &waitEnd{end: fsm.Failed, err: store.ErrUncertain})
			}
		}
	}
}

// endWait asks the other node to end a wait.
func (f *Group) endWait(to *slots.Node, number uint64, e fsm.End) {
	req := append(binary.BigEndian.AppendUint64(nil, number), byte(e))
	f.send(to, SvcEndWait, req, time.Second, func(_ []byte, err error) {
		if err != nil {
			f.finishWait(number, &waitEnd{end: fsm.Failed, err: store.ErrUncertain})
		}
	})
}

// finishWait passes the result of a blocked command to its session.
func (f *Group) finishWait(number uint64, how *waitEnd) {
	f.mu.Lock()
	w := f.waits[number]
	if w != nil && w.waiter == nil {
		if w.ended == nil || w.ended.err != nil { // A lost connection must not replace a result.
			w.ended = how
		}
		w = nil // beginWait delivers it.
	} else {
		delete(f.waits, number)
	}
	f.mu.Unlock()
	if w != nil {
		w.notify(how)
		w.waiter.Finish(how.end, how.reply, how.index, how.err)
	}
}

// found tells a session that its blocked command has been served, so that it queues later push
// messages after the reply.
func (f *Group) found(number uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if w := f.waits[number]; w != nil && w.waiter != nil && w.waiter.Found != nil {
		w.waiter.Found()
	}
}

// endWaitsAt fails the commands blocked at a disconnected node. Their outcome is uncertain.
func (f *Group) endWaitsAt(node string) {
	f.mu.Lock()
	var numbers []uint64
	for number, w := range f.waits {
		if w.node == node {
			numbers = append(numbers, number)
		}
	}
	f.mu.Unlock()
	for _, number := range numbers {
		f.finishWait(number, &waitEnd{end: fsm.Failed, err: store.ErrUncertain})
	}
}
