package fsm

import (
	"bytes"
	"strconv"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/resp"
)

// This file applies an entry that another replica has proposed, and fills in the receipts of the batches
// that this node has sent to it (receipt.go).

// logRun runs the operations that a replica has parsed from one entry.
type logRun struct {
	m      *Machine
	nobody *resp.Writer
	seed   Rand
	last   uint64 // The index of the previous entry.
	number int    // The LoggedOp.Number of the current operation.

	// These describe the current section, which is the part of the entry that belongs to a receipt.
	receipt *Receipt // Nil outside a section.
	unit    *Unit    // Nil if the section is one operation that the primary has made.
	end     int      // The index of the batch's first operation after the section.
}

// run runs an operation, or handles a ticket line.
func (l *logRun) run(op *Op) {
	if l.m.trace != nil && len(op.Raw) == 0 {
		l.number++
		l.m.trace(l.number)
	}
	if len(op.Tx) > 0 && op.Tx[0].Cmd == backCommand && l.receipt == nil {
		l.begin(l.m.receipts.find(xxhash.Sum64(op.Tx[0].Args[1])), nil, 0)
	}
	switch {
	case len(op.Raw) > 0:
		l.abort()
		l.open(op.Raw)
	case l.receipt == nil:
		l.m.runOp(op, l.nobody, nil, &l.seed, l.last)
		return
	case l.unit == nil:
		// The waiter only makes a command behave as one that runs again. If it finds nothing, it does not
		// reply. Nor does a write-back that is repeated.
		reply := &resp.Writer{Proto: l.receipt.proto, Room: l.m.room}
		if l.m.runOp(op, reply, &Waiter{set: &Waiters{}}, &l.seed, l.last); reply.Overflows(0) {
			reply.Refuse(0, op.noReply())
		}
		if len(reply.Buf) > 0 && op.Result.Status != Skipped {
			l.receipt.served, l.receipt.index = reply, l.m.index
		}
		l.begin(nil, nil, 0)
	default:
		if whole, ok := withReads(op, &l.unit.Ops[l.receipt.reached]); ok {
			l.answer(&whole)
		} else {
			l.abort()
			l.m.runOp(op, l.nobody, nil, &l.seed, l.last)
		}
	}
	for l.unit != nil && !l.m.interrupted() {
		if next := l.receipt.reached; next == l.end {
			l.begin(nil, nil, 0)
		} else if l.unit.Ops[next].Writes() {
			return
		} else {
			l.answer(&l.unit.Ops[next])
		}
	}
}

// begin begins a section, or only ends the current one if r is nil.
func (l *logRun) begin(r *Receipt, u *Unit, end int) {
	l.receipt, l.unit, l.end, l.m.receipt = r, u, end, r
}

// abort ends the current section early. Unless the entry was interrupted, that means that its
// operations do not match the batch.
func (l *logRun) abort() {
	if l.receipt != nil && !l.m.interrupted() {
		l.receipt.lost.Store(true)
	}
	l.begin(nil, nil, 0)
}

// open handles a ticket line.
func (l *logRun) open(line []byte) {
	number, words := cutTicket(line)
	r := l.m.receipts.find(number)
	if r == nil || string(words) == servedWord {
		l.begin(r, nil, 0)
		return
	}
	u := r.unit()
	if u == nil {
		return
	}
	first, words, _ := bytes.Cut(words, []byte(" "))
	at, err := strconv.Atoi(string(first))
	if text, declined := bytes.CutPrefix(words, []byte("=")); declined {
		if reply, bad := unescapeAs(string(text)); err == nil && bad == nil && at >= r.reached && at < len(u.Ops) {
			u.Ops[at] = Op{Raw: []byte(reply), Slot: -1}
			return
		}
	} else if n, bad := strconv.Atoi(string(words)); err == nil && bad == nil && at == r.reached && n > 0 && n <= len(u.Ops)-at {
		l.begin(r, u, at+n)
		return
	}
	r.lost.Store(true)
}

// answer runs op as the next operation of the section's batch.
func (l *logRun) answer(op *Op) {
	m, r, u := l.m, l.receipt, l.unit
	i, from := r.reached, len(u.Reply.Buf)
	own, w := &u.Ops[i], u.waiterOf(i)
	u.BeginReply(i)
	m.flushed = u.Flushed
	if m.runOp(op, u.Reply, w, &l.seed, l.last); u.Reply.Overflows(from) {
		u.Reply.Refuse(from, op.noReply())
	}
	if own.Result, m.flushed = op.Result, nil; own.Borrowed != nil {
		own.Borrowed.Outcome = op.Borrowed.Outcome
	}
	if w != nil && w.Blocked() {
		w.Withdraw() // It waits at the primary.
	}
	r.reached, r.index = i+1, m.index
}

// withReads returns a logged operation in the form in which the primary has run it. sent is the
// sender's copy, from which it takes the commands that are not logged. ok is false if they differ.
func withReads(logged, sent *Op) (whole Op, ok bool) {
	if (logged.Borrowed == nil) != (sent.Borrowed == nil) {
		return whole, false
	}
	if whole = *logged; logged.Tx == nil {
		return whole, sent.Cmd != nil
	}
	steps, writes := sent.Tx, logged.Tx
	if sent.Tx == nil { // A cross-shard command is logged as a transaction.
		steps = []Op{*sent}
	}
	whole.Tx = make([]Op, len(steps))
	for i, step := range steps {
		if step.Cmd != nil && step.Cmd.Write != nil || step.Cmd == publishCommand { // Tickets imply logged messages.
			if len(writes) == 0 {
				return whole, false
			}
			step, writes = writes[0], writes[1:]
		}
		whole.Tx[i] = step
	}
	if len(writes) > 0 || sent.Tx == nil && sent.Borrowed == nil {
		return whole, false
	}
	if sent.Tx == nil {
		whole = whole.Tx[0]
		whole.Borrowed, whole.Watch, whole.decided = logged.Borrowed, logged.Watch, logged.decided
	}
	if whole.Borrowed != nil {
		whole.Borrowed.to = sent.Borrowed.to
	}
	return whole, true
}

// silence drops the messages of a read that runs only for a receipt, because the primary sends them.
type silence struct{}

// Event implements Messages.
func (silence) Event(Source, byte, string, int, []byte) {}

// Publish implements Messages.
func (silence) Publish(Source, bool, []byte, []byte) {}
