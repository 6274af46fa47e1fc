package forward

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/node/internal/shardrpc"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/store"
	"github.com/quorate/quorate/transport/peer"
)

// This file is the session's side of forwarded blocking commands such as BLPOP. Such a command
// blocks at the primary, which reports the result to the session's node. On a timeout or
// disconnect, that node asks the primary to end the wait. Only the primary decides a race between
// that request and a push, so the race cannot lose a popped element.
//
// If the result does not arrive, this node determines from its log whether the command has been served
// (settle.go). Otherwise, the session sends it again. A worker that merely waits for a job must not get
// an error, so the node keeps trying while the shard has no primary.

// remoteWait is a forwarded command that may block at another node.
type remoteWait struct {
	node   string
	ticket *ticket // It may be nil.
	writes bool
	// notify delivers the CLIENT TRACKING invalidations that precede the result. It is set before
	// the command is sent.
	notify func(*waitEnd)

	// Guarded by Group.mu.
	late   time.Time   // When node was seen to be no longer the primary, or zero.
	waiter *fsm.Waiter // Set once the command is known to have blocked.
	ended  *waitEnd    // A result that arrived before waiter was set.
	lost   bool        // The result may never arrive, so settleWaits looks for it.
	left   bool        // The session has asked to end it with fsm.Left.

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
// response to the batch.
func (f *Group) registerWait(number uint64, node string, subscription uint64, u *fsm.Unit, t *ticket) *remoteWait {
	f.mu.Lock()
	defer f.mu.Unlock()
	ops := make([]fsm.Op, len(u.Ops))
	ops[len(ops)-1].Before = u.Waiter.Before
	unit := &fsm.Unit{Ops: ops, Client: u.Client} // The session reuses u.
	w := &remoteWait{node: node, ticket: t, writes: u.Writes(), notify: func(how *waitEnd) {
		if how.noticeMark > 0 || len(how.notifications) > 0 {
			f.deliverUpTo(subscription, how.noticeMark, how.notifications, unit)
		}
	}}
	if f.waits == nil {
		f.waits = map[uint64]*remoteWait{}
	}
	f.waits[number] = w
	return w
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
	waiter.SetArgs(a.args)
	if waiter.Elsewhere(a.slot, a.timeout, end); w.ticket != nil {
		w.ticket.receipt.Release()
	}
	f.mu.Lock()
	w.waiter = waiter
	ended := w.ended
	if a.recovered {
		ended = &waitEnd{end: fsm.Deposed}
	}
	guard := ended == nil && !f.guarded
	f.guarded = f.guarded || guard
	f.mu.Unlock()
	if guard {
		f.fw.n.Spawn(f.guardWaits)
	}
	if ended != nil {
		f.finishWait(number, ended)
	}
}

// formerPrimaryTimeout is how long a former primary has to report the results of its blocked
// commands.
const formerPrimaryTimeout = 2 * time.Second

// guardWaits finds the blocked commands whose result will not arrive: those at a former primary that
// hangs with its connections open, and those that the primary no longer lists (wait_orphans.go). It also
// has commands sent again that could not survive a failover as they are: a snapshot has spoiled their
// receipt, or they began before this node could issue tickets.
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
			var renewed []*fsm.Waiter
			mentions := f.fw.n.Map().Level.Has(rules.OrphanedWaits)
			tickets := f.ticketReplica() != nil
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
				case w.lost, w.waiter == nil && w.ticket != nil: // exchange watches the term until then.
				case w.unmentioned > forgottenAfter, w.ticket.superseded():
					ended = append(ended, number)
				case w.ticket != nil && w.ticket.receipt.Lost(),
					w.ticket == nil && tickets && w.writes && w.waiter != nil && w.node == leader:
					renewed = append(renewed, w.waiter)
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
			for _, waiter := range renewed {
				waiter.End(fsm.Deposed)
			}
			for _, number := range ended {
				f.finishWait(number, uncertain)
			}
		}
	}
}

// endWait asks the other node to end a wait. It repeats a request that is refused, as happens if
// thousands of waits end at once.
func (f *Group) endWait(node string, number uint64, e fsm.End) {
	f.mu.Lock()
	if w := f.waits[number]; w != nil && e == fsm.Left {
		w.left = true
	}
	f.mu.Unlock()
	req := append(binary.BigEndian.AppendUint64(nil, number), byte(e))
	err := peer.ErrNotDelivered
	shardrpc.Report(f.fw.n, node, func(to *slots.Node) bool {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err = f.call(ctx, to, SvcEndWait, req)
		return !errors.Is(err, peer.ErrNotDelivered) || !f.fw.n.Mux().Up(node)
	})
	if err != nil {
		f.finishWait(number, uncertain)
	}
}

// uncertain is the result of a blocked command whose primary has not reported one.
var uncertain = &waitEnd{end: fsm.Failed, err: store.ErrUncertain}

// finishWait passes the result of a blocked command to its session. If that is uncertain, it first has
// settleWaits consult the log.
func (f *Group) finishWait(number uint64, how *waitEnd) {
	f.mu.Lock()
	w, settle := f.waits[number], false
	switch {
	case w == nil:
	case w.waiter == nil:
		if w.ended == nil || w.ended.err != nil { // A lost connection must not replace a result.
			w.ended = how
		}
		w = nil // beginWait delivers it.
	case how.err == store.ErrUncertain && w.ticket != nil:
		settle, f.doubted, w.lost = !f.doubted, true, true
		w = nil
	}
	f.mu.Unlock()
	if settle && !f.fw.n.Spawn(f.settleWaits) {
		f.settleWaits() // The node has stopped, so this gives up at once.
	}
	if w != nil {
		f.deliver(number, w, how)
	}
}

// deliver ends a wait, unless it has ended already.
func (f *Group) deliver(number uint64, w *remoteWait, how *waitEnd) {
	f.mu.Lock()
	open := f.waits[number] == w
	delete(f.waits, number)
	f.mu.Unlock()
	if open {
		w.ticket.close()
		w.notify(how)
		w.waiter.Finish(how.end, how.reply, how.index, how.err)
	}
}

// settleWaits ends the waits whose results are lost with the results in the log.
//
// Owned by Node. It stops when no such wait is left, or on shutdown; Close waits.
func (f *Group) settleWaits() {
	for {
		f.mu.Lock()
		lost := maps.Clone(f.waits)
		maps.DeleteFunc(lost, func(_ uint64, w *remoteWait) bool { return !w.lost })
		f.doubted = len(lost) > 0
		f.mu.Unlock()
		if len(lost) == 0 {
			return
		}
		leaderless := false
		for _, number := range slices.Sorted(maps.Keys(lost)) { // They block again in this order.
			w, how := lost[number], uncertain
			if !leaderless {
				err := f.settle(w.ticket, nil)
				if leaderless = err == store.ErrNotLeader; err == nil {
					how = w.ticket.served()
				}
			}
			f.mu.Lock()
			left := w.left
			f.mu.Unlock()
			if !leaderless || left {
				f.deliver(number, w, how)
			}
		}
	}
}

// served returns the result of a blocked command whose attempt is settled.
func (t *ticket) served() (how *waitEnd) {
	t.replica.View(func(*fsm.Machine) {
		switch reply, index, known := t.receipt.Served(); {
		case !known:
			how = uncertain
		case reply == nil:
			how = &waitEnd{end: fsm.Deposed}
		default:
			how = &waitEnd{end: fsm.Served, reply: reply, index: index}
		}
	})
	return how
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

// endWaitsAt ends the commands that are blocked at a disconnected node.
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
		f.finishWait(number, uncertain)
	}
}
