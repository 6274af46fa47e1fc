package forward

import (
	"encoding/binary"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
)

// Blocked commands wait where they would be served: at the leader. It reports to the node of the session how the wait has
// ended, and that node asks it to end the wait when the client's time is up or the client is gone. Who of two wins,
// the push or the end, the leader alone decides, so nothing that was popped is lost on the way.

// waitThere is a session's command that another node runs and that may wait there.
type waitThere struct {
	node string
	// notify notifies the clients of what came before the wait's end. Fixed before the command is sent.
	notify func(*waitEnd)

	// Guarded by front.mu.
	late   time.Time   // since when another node leads; zero: the one where it waits
	waiter *fsm.Waiter // set once it is known that the command waits
	ended  *waitEnd    // came before that

	unmentioned time.Duration // by its primary; counted in ticks, so a pause of this process adds nothing
}

// waitEnd is how a wait has ended.
type waitEnd struct {
	end   fsm.End
	index uint64
	reply []byte
	err   error

	heard    uint64 // as in answer
	reported []byte
}

// expect makes a wait that the node may report on from now on.
func (f *Group) expect(node string, subscription uint64, u *fsm.Unit) (uint64, *waitThere) {
	f.mu.Lock()
	defer f.mu.Unlock()
	number := f.fw.next.Add(1)
	ops := make([]fsm.Op, len(u.Ops))
	ops[len(ops)-1].Before = u.Waiter.Before
	unit := &fsm.Unit{Ops: ops, Client: u.Client} // the session's own is for its next commands then
	w := &waitThere{node: node, notify: func(how *waitEnd) {
		if how.heard > 0 || len(how.reported) > 0 {
			f.passOnUpTo(subscription, how.heard, how.reported, unit)
		}
	}}
	if f.waits == nil {
		f.waits = map[uint64]*waitThere{}
	}
	f.waits[number] = w
	return number, w
}

// forget drops a wait that has not come about.
func (f *Group) forget(number uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.waits, number)
}

// begin has the session wait for what the other node will report.
func (f *Group) begin(number uint64, w *waitThere, waiter *fsm.Waiter, a answer, end func(fsm.End)) {
	waiter.Elsewhere(a.slot, a.timeout, end)
	f.mu.Lock()
	w.waiter = waiter
	ended := w.ended
	if f.waits[number] != w && ended == nil {
		ended = &waitEnd{end: fsm.Failed, err: store.ErrUncertain} // its node was lost meanwhile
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

// lateAfter is how long a node that leads no more has to say what became of the commands that wait there.
const lateAfter = 2 * time.Second

// guardWaits ends commands that wait at a node that has stopped and not closed its connections: nobody serves them there.
// Owned by Node. It stops when none wait elsewhere, or n.Stopping() closes; Close waits.
func (f *Group) guardWaits() {
	tick := time.NewTicker(lateAfter / 4)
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
					w.unmentioned += lateAfter / 4
				}
				switch {
				case w.unmentioned > forgottenAfter:
					ended = append(ended, number)
				case !known:
				case w.node == leader:
					w.late = time.Time{}
				case w.late.IsZero():
					w.late = now
				case now.Sub(w.late) > lateAfter:
					ended = append(ended, number)
				}
			}
			f.mu.Unlock()
			for _, number := range ended {
				f.finish(number, &waitEnd{end: fsm.Failed, err: store.ErrUncertain})
			}
		}
	}
}

// endWait asks the other node to end a wait.
func (f *Group) endWait(to *slots.Node, number uint64, e fsm.End) {
	req := append(binary.BigEndian.AppendUint64(nil, number), byte(e))
	f.send(to, SvcEndWait, req, time.Second, func(_ []byte, err error) {
		if err != nil {
			f.finish(number, &waitEnd{end: fsm.Failed, err: store.ErrUncertain})
		}
	})
}

// finish ends a wait of a session here.
func (f *Group) finish(number uint64, how *waitEnd) {
	f.mu.Lock()
	w := f.waits[number]
	if w != nil && w.waiter == nil {
		w.ended, w = how, nil // begin will see it
	} else {
		delete(f.waits, number)
	}
	f.mu.Unlock()
	if w != nil {
		w.notify(how)
		w.waiter.Finish(how.end, how.reply, how.index, how.err)
	}
}

// found notifies a session that its command which waits has its reply: messages from now on come behind that.
func (f *Group) found(number uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if w := f.waits[number]; w != nil && w.waiter != nil && w.waiter.Found != nil {
		w.waiter.Found()
	}
}

// endWaitsAt ends what was going on at a node that is gone: whether a command was served there isn't known.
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
		f.finish(number, &waitEnd{end: fsm.Failed, err: store.ErrUncertain})
	}
}
