package fsm

import (
	"encoding/binary"
	"slices"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// A cross-shard transaction locks its keys in the other shards (participants), and runs in one
// entry of the coordinating shard. Borrowed holds its ID and the values that the participants have
// transferred.
//
// This file batches the cross-shard transactions of several clients that need the same keys. They
// share one lock set per participant, and one entry in the coordinating shard.
//
// Each transaction is a separate operation with its own client, user, database, replies and
// outcome. The first carries the transferred keys, which stay in the keyspace until the last has
// run. Nothing else runs in between. If the first is rejected, all are. If one is rolled back, so
// are the later ones (savepoint.go). That happens, for example, if a script uses a key that is not
// here: it is undone, and replies with a request for that key, so that the next attempt can lock
// it.
//
// A batch can also hold the pipelined scripts of one client (Pipeline). To keep their order, each
// script but the first has the flag "follows", and runs only if the previous one has run.
//
// The alternative was one operation with markers between the transactions. Every decision about an
// operation, such as the check for memory, would then need a variant for a part of one. Keeping the
// keys for later entries would save more waiting, but other nodes would have to recall them.

// Together combines units, each of which has one operation, into a batch that runs with the
// transaction ID and keys of b. Call Apart afterwards to distribute the results.
func Together(units []*Unit, b Borrowed) *Unit {
	u := &Unit{Ops: make([]Op, len(units)), Reply: &resp.Writer{Proto: 2}, Flushed: units[0].Flushed}
	for i, of := range units {
		u.Ops[i] = of.Ops[0]
		u.Ops[i].Borrowed = &Borrowed{Tx: b.Tx, first: &b, to: of.Reply, client: of.Client, follows: of.follows}
	}
	b.first, b.joiners, b.to, b.client = nil, len(units)-1, units[0].Reply, units[0].Client
	u.Ops[0].Borrowed = &b
	return u
}

// Apart copies the results of a batch from Together to its original units, and returns their
// outcomes.
func (u *Unit) Apart(units []*Unit) []Outcome {
	outcomes := make([]Outcome, len(units))
	for i, of := range units {
		outcomes[i] = u.Ops[i].Borrowed.Outcome
		of.Ops[0], of.Index = u.Ops[i], u.Index
		of.Ops[0].Borrowed = nil
	}
	return outcomes
}

// multiClient reports whether the batch was built by Together.
func (u *Unit) multiClient() bool {
	b := u.Borrowed()
	return b != nil && b.to != nil
}

// join runs a later transaction of a batch on the keys that the first has installed. slots are
// those of the coordinating shard's own keys. It returns TxRan if the transaction has a reply,
// TxUnserved if one of those slots has left the shard, and TxAgain if the transaction has had no
// effect and can be retried.
func (l *KeyLoans) join(id string, slots []uint16, follows bool, commands func()) Outcome {
	b := l.step // The batch that the first transaction has started.
	if b == nil || b.tx.ID != id || b.joiners == 0 {
		return TxOver // The first transaction was rejected.
	}
	b.joiners--
	outcome, s := TxUnserved, l.m.savepoint
	if s != nil {
		// A savepoint is open, so an earlier transaction will be rolled back, and this one with it.
		// Forget the keys that the earlier one has requested. Also drop its held-back
		// notifications, because attempt.hold would send them if too many piled up.
		s.wanted = wantedKeys{}
		s.held = attempt{}
	}
	switch {
	case !b.pipeline.continues(follows, s != nil):
		outcome = TxAgain
	case !l.servesAll(slots):
		b.stopPipeline()
	case l.outgrown(b): // The changes to send back to the participants have become too large.
		outcome = TxAgain
		b.stopPipeline()
	default:
		commands()
		// A transaction that is rolled back keeps its reply only if that is a request for keys.
		if outcome = TxRan; s != nil && (!s.wanted.any() || s.wanted.memory) {
			outcome = TxAgain
		}
	}
	if b.joiners == 0 {
		l.endBorrowing()
	}
	return outcome
}

// joined reports whether further transactions will share the keys of the running one.
func (l *KeyLoans) joined() bool { return l.step != nil && l.step.joiners > 0 }

// A batch is forwarded if another node leads the coordinating shard. Each client's protocol and ID
// must then reach that node, and each client's replies must come back separately.
//
// In a forwarded batch, appendClients adds a u8 for Borrowed.Now, a uvarint count, and for each
// operation u8 protocol and uvarint client. The count is 0 unless the batch is from Together. If a
// protocol has followsBit, the output of appendPipeline comes last.
//
// The response has, for each operation, u8 outcome, uvarint number of errors, and the replies with
// their length.

func (u *Unit) appendClients(dst []byte) []byte {
	dst = append(dst, bitIf(u.Borrowed().Now, 1))
	if !u.multiClient() {
		return binary.AppendUvarint(dst, 0)
	}
	dst = binary.AppendUvarint(dst, uint64(len(u.Ops)))
	for i := range u.Ops {
		b := u.Ops[i].Borrowed
		dst = binary.AppendUvarint(append(dst, byte(b.to.Proto)|bitIf(b.follows, followsBit)), uint64(b.client))
	}
	if slices.ContainsFunc(u.Ops, func(op Op) bool { return op.Borrowed.follows }) {
		dst = u.Borrowed().appendPipeline(dst)
	}
	return dst
}

// clients decodes the output of appendClients, and returns Op.Borrowed for each operation.
func (r *forwardReader) clients(first *Borrowed) (steps []*Borrowed) {
	first.Now = r.Byte() == 1
	for range r.Count() {
		proto, client := int(r.Byte()), int64(r.Number())
		follows := proto&followsBit != 0
		if proto &^= followsBit; proto != 2 && proto != 3 {
			r.Fail()
		}
		b := first
		if len(steps) > 0 {
			b = &Borrowed{Tx: first.Tx, first: first, follows: follows}
		}
		b.to, b.client = &resp.Writer{Proto: proto}, client
		steps = append(steps, b)
	}
	if len(steps) == 0 { // A single transaction.
		return []*Borrowed{first}
	}
	if slices.ContainsFunc(steps, func(b *Borrowed) bool { return b.follows }) {
		r.pipeline(first)
	}
	first.joiners = len(steps) - 1
	return steps
}

// LimitReplies sets the meter and the check for memory of each client's replies, in a batch from
// another node.
func (u *Unit) LimitReplies(meter resp.Meter, room func(bytes int64) bool) {
	u.Reply.Meter, u.Reply.Room = meter, room
	for i := 0; u.multiClient() && i < len(u.Ops); i++ {
		to := u.Ops[i].Borrowed.to
		to.Meter, to.Room = meter, room
	}
}

// PackReplies encodes the outcomes and replies of all clients into u.Reply, if the batch is from
// Together. That copies the replies, so a large one is replaced by an error if there is no memory
// for the copy.
func (u *Unit) PackReplies() {
	if !u.multiClient() {
		return
	}
	size := 0
	for i := range u.Ops {
		op := &u.Ops[i]
		to := op.Borrowed.to
		if n := len(to.Buf); n > knob.LargeAllocation.Of(largeAllocation) && to.Buf[0] != '-' && to.Room != nil && !to.Room(int64(size+n)) {
			op.DropReply(to, 0)
		}
		size += len(to.Buf) + 2*binary.MaxVarintLen64
	}
	u.Reply.Buf = slices.Grow(u.Reply.Buf, size)
	for i := range u.Ops {
		b := u.Ops[i].Borrowed
		u.Reply.Buf = binary.AppendUvarint(append(u.Reply.Buf, byte(b.Outcome)), uint64(b.to.Errors))
		u.Reply.Buf = wire.AppendBytes(u.Reply.Buf, b.to.Buf)
	}
}

// TakeReplies is the inverse of PackReplies, on the node that has forwarded the batch. It returns
// false if packed is malformed. The replies of an ordinary batch are copied unchanged.
func (u *Unit) TakeReplies(packed []byte) bool {
	if !u.multiClient() {
		u.RelayAll(packed)
		return true
	}
	r := wire.Reader{Rest: packed}
	for i := range u.Ops {
		b := u.Ops[i].Borrowed
		b.Outcome = Outcome(r.Byte())
		b.to.Errors += int(r.Number())
		b.to.Raw(r.Bytes())
	}
	return !r.Bad && len(r.Rest) == 0
}

// servesAll reports whether the shard serves all of the slots.
func (l *KeyLoans) servesAll(slots []uint16) bool {
	for _, s := range slots {
		if !l.m.serves(int(s)) {
			return false
		}
	}
	return true
}

// transferredSlots returns the slots of the keys that participants have transferred.
func (b *Borrowed) transferredSlots() *SlotSet {
	if b.first != nil {
		return b.first.transferredSlots()
	}
	if b.loanSlots == nil {
		b.loanSlots = &SlotSet{}
		for _, loan := range b.Loans {
			for _, k := range loan.Keys {
				s := hashslot.Of(k.Key)
				b.loanSlots.Add(s, s)
			}
		}
	}
	return b.loanSlots
}
