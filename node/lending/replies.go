package lending

import (
	"context"
	"slices"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/store"
)

// After a cross-shard transaction commits, each of its other shards (the participants) receives a
// write-back, which updates and unlocks its keys. To avoid transferring a large value, the commands
// on it can be delegated: the write-back then contains them, and only the participant knows their
// replies.
//
// This file makes the client wait for such a write-back (fsm/lending_commands.go), and for all
// write-backs of a transaction that changes all keys, such as FLUSHALL. Whichever node is the
// participant's primary by then sends the replies to the client's node. If that message is lost,
// the node takes them from its own replica of the participant, if it has one (fsm/receipt.go).
//
// Transactions that need the same keys share their locks and commit together. They are the members
// of a batch, and each has an fsm.Unit with its commands and its reply.

// completion reports that a participant has applied a write-back.
type completion struct {
	shard   uint32
	replies []byte
}

// Completed implements store.GroupOptions.OnWriteBack for a shard.
func (l *Coordinator) Completed(shard uint32, node, id string, replies []byte) {
	if node == l.n.ID() {
		l.deliverCompletion(id, completion{shard, replies})
		return
	}
	req := append(appendGroup(wire.AppendBytes([]byte{tellReplies}, id), shard), replies...)
	l.n.Spawn(func() { l.report(node, svcAsk, req) })
}

func (l *Coordinator) deliverCompletion(id string, c completion) {
	if to, ok := l.completions.Load(id); ok {
		select {
		case to.(chan completion) <- c:
		default: // A duplicate.
		}
	}
}

// inbox collects the completions of one transaction.
type inbox struct {
	*prepared
	units      []*fsm.Unit
	delegation *fsm.Delegation // It may be nil.
	arrivals   chan completion
	heard      []uint32
	receipts   map[uint32]*writeBackReceipt // By participant.
	gaveUp     bool
}

// runDelegating commits a batch in its coordinating shard (runUnits). It delegates the commands on
// values that have stayed with participants, and then waits for their replies. If those of a member
// are lost, it discards the member's partial reply and sets its error to store.ErrUncertain.
func (l *Coordinator) runDelegating(r *prepared, units []*fsm.Unit) ([]fsm.Outcome, error) {
	in := inbox{prepared: r, units: units, delegation: fsm.Delegate(units, r.loans)}
	if in.delegation == nil && !units[0].Ops[0].LocksAllKeys() {
		return l.runUnits(r, units)
	}
	in.arrivals = make(chan completion, 2*len(r.loans))
	l.completions.Store(r.tx.ID, in.arrivals)
	defer l.completions.Delete(r.tx.ID)
	defer l.expectWriteBacks(&in)()
	marks, starts := make([]fsm.ReplyMark, len(units)), make([]int, len(units))
	for i, u := range units {
		marks[i], starts[i] = u.Mark(), len(u.Reply.Buf)
	}
	outcomes, err := l.runUnits(r, units)
	if in.delegation != nil {
		in.delegation.Restore()
	}
	l.end(r.tx.ID) // A participant that misses its write-back may ask for it now.
	// Only a pipeline of scripts gives a member several units, and a batch with scripts delegates
	// no commands. So unit i belongs to member i.
	for i, u := range units {
		// The first outcome also tells whether the batch as a whole has committed.
		ran := err == nil && outcomes[0] == fsm.TxRan && outcomes[i] == fsm.TxRan && u.Ops[0].Result.Status == fsm.Answered
		if ran && !l.complete(&in, u, starts[i]) {
			u.Rewind(marks[i])
			r.members[i].err = store.ErrUncertain
		}
	}
	return outcomes, err
}

// complete waits for the participants of a committed transaction, and inserts their replies into
// its own, which begins at from. It returns false if one does not answer.
func (l *Coordinator) complete(in *inbox, u *fsm.Unit, from int) bool {
	var shards []uint32
	// Only an array, as EXEC returns it, has places for the replies of delegated commands.
	if in.delegation != nil && len(u.Reply.Buf) > from && u.Reply.Buf[from] == '*' {
		shards = in.delegation.Shards(u)
	}
	// After a change to all keys, wait for every shard, because the client may go on to save a
	// file, or rely on the invalidations of client-side caching.
	all := u.Ops[0].LocksAllKeys()
	for i, lo := range in.loans {
		hasReplies := slices.Contains(shards, lo.Group)
		if (all || hasReplies) && !l.await(in, &in.loans[i], hasReplies) {
			return false
		}
	}
	if shards != nil {
		in.delegation.Complete(u, from)
	}
	return true
}

// longestWriteBack limits the wait for a participant that still has its lock, unless a transfer
// advances. It then limits the wait for the participant's replies.
const longestWriteBack = time.Minute

// lockCheckInterval is the time between two checks of a participant's lock.
const lockCheckInterval = retryLimit / 2

// await waits for the completion of the participant that granted the lock lo, and reports whether
// it has arrived. It checks periodically whether the lock still exists. If it does not, or the
// check fails, the completion may be lost, and it waits only as long as completionContext allows.
// A wait that is late for either reason also ends once all clients have left, so that it does not
// delay a shutdown. If it gives up, it does so for all members of the batch.
func (l *Coordinator) await(in *inbox, lo *fsm.Loan, hasReplies bool) bool {
	ctx, cancel := context.WithTimeout(context.Background(), longestWriteBack)
	defer func() { cancel() }()
	checks := time.NewTicker(lockCheckInterval)
	defer checks.Stop()
	for locked, late := true, false; !in.gaveUp && !slices.Contains(in.heard, lo.Group); {
		select {
		case c := <-in.arrivals:
			in.hear(c)
		case <-l.n.Stopping():
			in.gaveUp = true
		case <-ctx.Done():
			if late {
				in.gaveUp = len(in.arrivals) == 0
				continue
			}
			cancel()
			ctx, cancel = l.n.Mux().TransferContext(context.Background(), "", lockCheckInterval)
			late = true
		case <-checks.C:
			if in.gaveUp = late && in.abandoned(); in.gaveUp || !locked {
				continue
			}
			_ = l.retryUntil(nil, func() (_ time.Duration, err error) { // A failure counts as no lock.
				locked, err = l.isOpen(lo.Group, in.tx.ID, lo.Number)
				return 0, readError(err)
			})
			if !locked {
				if replies, ok := in.receipts[lo.Group].replies(); ok {
					in.hear(completion{lo.Group, replies})
				}
				cancel()
				ctx, cancel = l.completionContext(hasReplies)
				late = true
			}
		}
	}
	return slices.Contains(in.heard, lo.Group)
}

func (in *inbox) hear(c completion) {
	if in.heard = append(in.heard, c.shard); in.delegation != nil {
		in.delegation.Hear(c.replies)
	}
}

// replicated is a Shard of which this node may have a replica.
type replicated interface {
	// Replica returns that replica, or nil.
	Replica() *store.Group
	// CatchUp waits until it has applied all acknowledged writes.
	CatchUp() error
}

// writeBackReceipt collects the replies of a write-back at this node's replica of a participant.
type writeBackReceipt struct {
	*fsm.Receipt
	replica *store.Group
	catchUp func() error
}

// expectWriteBacks gives a transaction that has not run yet its receipts, until done is called.
func (l *Coordinator) expectWriteBacks(in *inbox) (done func()) {
	in.receipts = map[uint32]*writeBackReceipt{}
	for i := range in.loans {
		shard, ok := l.n.Shard(in.loans[i].Group).(replicated)
		if !ok {
			continue
		}
		if g := shard.Replica(); g != nil {
			in.receipts[in.loans[i].Group] = &writeBackReceipt{g.Receipts.ExpectWriteBack(in.tx.ID), g, shard.CatchUp}
		}
	}
	return func() {
		for _, r := range in.receipts {
			r.Close()
		}
	}
}

// replies returns the replies of a write-back that the participant has committed. r may be nil.
func (r *writeBackReceipt) replies() (replies []byte, ok bool) {
	if r == nil || r.catchUp() != nil {
		return nil, false
	}
	r.replica.View(func(*fsm.Machine) { replies, _, _ = r.Served() })
	return replies, len(replies) > 0 && replies[0] != '-' // fsm.Delegation.Hear ignores the node's ID.
}

// abandoned reports whether the clients of all members have disconnected.
func (in *inbox) abandoned() bool {
	return !slices.ContainsFunc(in.units, func(u *fsm.Unit) bool { return !abandoned(u) })
}

// completionContext limits the wait for a completion that should already be on its way. Replies may
// be large, so any transfer between nodes extends the wait for them.
func (l *Coordinator) completionContext(hasReplies bool) (context.Context, context.CancelFunc) {
	if !hasReplies {
		return context.WithTimeout(context.Background(), lockCheckInterval)
	}
	limit, cancelLimit := context.WithTimeout(context.Background(), longestWriteBack)
	ctx, cancel := l.n.Mux().TransferContext(limit, "", lockCheckInterval)
	return ctx, func() { cancel(); cancelLimit() }
}
