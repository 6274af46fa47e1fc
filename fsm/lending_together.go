package fsm

import (
	"encoding/binary"
	"slices"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// Transactions of several clients that want the same keys of other groups go together: one loan has the keys of all, and one entry at home runs
// them, one after the other. Each is a step of its own behind the first one, which has the loans, and takes its turn as if it were alone: with its
// own client, user, database, replies and outcome. So one that is refused, or that leaves no trace, doesn't touch the others. The borrowed keys stay in the
// keyspace from the first step to the last, and nothing runs in between.
//
// The other form was one step with the commands of all, and marks between them: then whatever is decided for a step, such as whether there is memory
// for it, would have needed a second way for a part of one. To leave the keys at home for later entries, too, would save more
// waiting while clients keep coming, but who else wants them would have to call them back.

// Together returns the unit by which the transactions of several clients, each the only step of its unit, run at their home with the keys that were lent to
// all of them under one name. What ran is in the units when Apart was called.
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

// Apart gives units back what has become of them in the one that Together has made of them, and returns the outcome of each.
func (u *Unit) Apart(units []*Unit) []Outcome {
	outcomes := make([]Outcome, len(units))
	for i, of := range units {
		outcomes[i] = u.Ops[i].Borrowed.Outcome
		of.Ops[0], of.Index = u.Ops[i], u.Index
		of.Ops[0].Borrowed = nil
	}
	return outcomes
}

// ofSeveral reports whether the unit has steps of several clients.
func (u *Unit) ofSeveral() bool {
	b := u.Borrowed()
	return b != nil && b.to != nil
}

// join runs a transaction with the keys that the step before it has borrowed. slots are those of home's own keys.
func (l *KeyLoans) join(id string, slots []uint16, follows bool, commands func()) Outcome {
	b := l.step
	if b == nil || b.tx.ID != id || b.joiners == 0 {
		return TxOver // the first one was refused
	}
	b.joiners--
	outcome, s := TxUnserved, l.m.savepoint
	if s != nil {
		s.wanted = wantedKeys{} // of the one in front
		s.held = attempt{}      // The rollback is certain, and too many reports would be made early.
	}
	switch {
	case !b.pipeline.continues(follows, s != nil):
		outcome = TxAgain
	case !l.servesAll(slots):
		b.stopPipeline()
	case l.outgrown(b):
		outcome = TxAgain
		b.stopPipeline()
	default:
		commands()
		if outcome = TxRan; s != nil && (!s.wanted.any() || s.wanted.memory) {
			outcome = TxAgain
		}
	}
	if b.joiners == 0 {
		l.endBorrowing()
	}
	return outcome
}

// joined reports whether others follow the transaction that runs, with the same keys.
func (l *KeyLoans) joined() bool { return l.step != nil && l.step.joiners > 0 }

// Between nodes a unit of several clients has, behind what it has borrowed, u8 1 if home doesn't wait, and for each step u8 protocol and uvarint client. Its
// replies are, for each step, u8 outcome, uvarint error replies, bytes of the replies.
// If a step's protocol has followsBit, the output of appendPipeline comes after the last client.

func (u *Unit) appendClients(dst []byte) []byte {
	dst = append(dst, bitIf(u.Borrowed().Now, 1))
	if !u.ofSeveral() {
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

// clients reads what appendClients has written, and returns what each step has borrowed.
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
	if len(steps) == 0 { // of one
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
	for i := 0; u.ofSeveral() && i < len(u.Ops); i++ {
		to := u.Ops[i].Borrowed.to
		to.Meter, to.Room = meter, room
	}
}

// PackReplies has the unit's Reply hold the replies to all its clients, if it is one of several.
func (u *Unit) PackReplies() {
	if !u.ofSeveral() {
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

// TakeReplies gives the unit's clients what PackReplies has made of their replies on another node; those of one client are as they are. False: they make no sense.
func (u *Unit) TakeReplies(packed []byte) bool {
	if !u.ofSeveral() {
		u.Reply.Raw(packed)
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

// servesAll reports whether the group serves slots.
func (l *KeyLoans) servesAll(slots []uint16) bool {
	for _, s := range slots {
		if !l.m.serves(int(s)) {
			return false
		}
	}
	return true
}

// lentSlots returns the slots of the keys that participants have transferred.
func (b *Borrowed) lentSlots() *SlotSet {
	if b.first != nil {
		return b.first.lentSlots()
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
