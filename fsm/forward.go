package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
)

// A unit can run on another node than the one whose client has sent it: in plain mode on several nodes each
// takes every command, and the group's leader runs it. What travels is the unit itself, so that the leader does with it
// what it does with a unit of its own clients, and the session, with all that belongs to it, stays where its
// connection is. Nothing of it is lost with a leader.
//
//	u8 protocol, uvarint client, u8 flags of the unit, uvarint Room, uvarint Measure,
//	if a flag says so, ID, node, uvarint home and tick of a transaction, and uvarint loans: uvarint group and number, keys (AppendHeldKeys);
//	if another one does, what appendClients says,
//	uvarint steps, then for each step
//	u8 kind: command: u8 flags, uvarint database, bytes name, uvarint arguments and their bytes, bytes rules of RunAs
//	         transaction: u8 watch, uvarint number of the watch, uvarint steps, and these
//	         reply that is known: bytes
//	         keys that the step needs, too (rules.ScriptKeys), and then its own kind: as in undeclared_keys.go
//	and last, the modes of transferred keys (rules.KeyModes)
//
// Bytes have their length, a uvarint, in front.

// ErrForward is returned for a unit of another node that makes no sense here.
var ErrForward = errors.New("malformed unit from another node")

const (
	forwardCommand byte = iota
	forwardTx
	forwardRaw
	forwardAlso // keys that the next step needs, too
)

// Flags of a unit. Releases before ReadOnly only know forwardWaits.
const (
	forwardWaits    = 1 << iota // the last step may wait
	forwardReadOnly             // see Unit.ReadOnly
	forwardBorrowed             // the unit has borrowed keys, which follow Measure
	forwardTogether             // there is more to say about them: see appendClients
	forwardOrder                // Unit.Order takes this bit and the next
	_
	forwardUnsharded // See Unit.Unsharded. Releases before 0.8.0 ignore it.
	forwardResults   // See Unit.ReadsResults. They also ignore this.
)

const (
	forwardNoTouch = 1 << iota
	forwardAs
	forwardTracked  // the session notes what it reads
	forwardNested   // it wants to hear of the script's commands
	forwardShown    // and to see them whole
	forwardReported // See Unit.MarkReported. Releases before 0.8.0 ignore it.
)

// What a transaction's watch is for who gets it.
const (
	unwatched   byte = iota
	watchedHere      // the receiver holds the watch of this number
	watchBroken
)

// AppendForward appends a unit for the node that runs it. watch returns the number under which that node holds a
// watch, or false if it doesn't: then the transaction must not run.
func AppendForward(dst []byte, u *Unit, watch func(*Watch) (uint64, bool)) []byte {
	dst = append(dst, byte(u.Reply.Proto))
	dst = binary.AppendUvarint(dst, uint64(u.Client))
	b := u.Borrowed()
	dst = append(dst, bitIf(u.Waiter != nil, forwardWaits)|bitIf(u.ReadOnly, forwardReadOnly)|bitIf(b != nil, forwardBorrowed)|
		bitIf(b != nil && (b.Now || b.to != nil), forwardTogether)|byte(u.Order)*forwardOrder|
		bitIf(u.Unsharded, forwardUnsharded)|forwardResults)
	dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(u.Room)), uint64(u.Measure))
	if b != nil {
		dst = b.append(dst)
		if b.Now || b.to != nil {
			dst = u.appendClients(dst)
		}
	}
	if dst = appendForwardOps(dst, u.Ops, watch); b != nil {
		dst = append(dst, b.modeDigits()...)
	}
	return dst
}

func bitIf(on bool, bit byte) byte {
	if on {
		return bit
	}
	return 0
}

func appendForwardOps(dst []byte, ops []Op, watch func(*Watch) (uint64, bool)) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(ops)))
	for i := range ops {
		op := &ops[i]
		if len(op.Also) > 0 {
			dst = appendNeededKeys(append(dst, forwardAlso), op.Also)
		}
		switch {
		case op.Raw != nil:
			dst = wire.AppendBytes(append(dst, forwardRaw), op.Raw)
		case op.killed:
			dst = wire.AppendBytes(append(dst, forwardRaw), killedReply)
		case op.Tx != nil:
			state, number := unwatched, uint64(0)
			if op.Watch != nil {
				state = watchBroken
				if n, held := watch(op.Watch); held {
					state, number = watchedHere, n
				}
			}
			dst = binary.AppendUvarint(append(dst, forwardTx, state), number)
			dst = appendForwardOps(dst, op.Tx, watch)
		default:
			dst = append(dst, forwardCommand, bitIf(op.NoTouch, forwardNoTouch)|bitIf(op.RunAs != nil, forwardAs)|
				bitIf(op.Before != nil, forwardTracked)|bitIf(op.Nested != nil, forwardNested)|
				bitIf(op.Nested != nil && op.Nested.Shown, forwardShown)|bitIf(op.reported, forwardReported))
			dst = binary.AppendUvarint(dst, uint64(op.DB))
			dst = wire.AppendBytes(dst, nameOf(op.Cmd)) // of another form of it the receiver asks Command.For again
			dst = binary.AppendUvarint(dst, uint64(len(op.Args)))
			for _, a := range op.Args {
				dst = wire.AppendBytes(dst, a)
			}
			if op.RunAs != nil {
				dst = wire.AppendBytes(dst, op.RunAs.Rules)
			}
		}
	}
	return dst
}

// ParseForward returns the unit that AppendForward has written, with an empty Reply and, if its last step may wait,
// an empty Waiter. It refers to b. held returns the watch of a number, or nil; notes gets what is for the unit's hooks.
func ParseForward(b []byte, databases int, held func(number uint64) *Watch, notes *Notification) (*Unit, error) {
	r := forwardReader{Reader: wire.Reader{Rest: b}, databases: uint64(databases), reported: notes}
	u := &Unit{Reply: &resp.Writer{Proto: int(r.Byte())}}
	u.Client = int64(r.Number())
	flags := r.Byte()
	u.ReadOnly, u.Order = flags&forwardReadOnly != 0, min(Order(flags/forwardOrder&3), StopOnRetry)
	u.Unsharded, u.readsResults = flags&forwardUnsharded != 0, flags&forwardResults != 0
	if flags&forwardWaits != 0 {
		u.Waiter = &Waiter{Client: u.Client}
	}
	u.Room, u.Measure = int(r.Number()&(1<<62-1)), int(r.Number()&(1<<62-1))
	var borrowed []*Borrowed // by each step
	if flags&forwardBorrowed != 0 {
		borrowed = []*Borrowed{r.borrowed()}
		if flags&forwardTogether != 0 {
			borrowed = r.clients(borrowed[0])
		}
	}
	u.Ops = r.ops(held, -1)
	for i := range borrowed {
		if len(borrowed) != len(u.Ops) || u.Ops[i].Raw != nil {
			r.Fail()
			break
		}
		u.Ops[i].Borrowed = borrowed[i]
	}
	if len(borrowed) > 0 && borrowed[0].takeModes(r.Rest) {
		r.Rest = nil
	}
	if r.Bad || len(r.Rest) > 0 || len(u.Ops) == 0 || u.Reply.Proto != 2 && u.Reply.Proto != 3 {
		return nil, fmt.Errorf("%w: %.80q", ErrForward, b)
	}
	if last := &u.Ops[len(u.Ops)-1]; u.Waiter != nil && last.Cmd == nil {
		return nil, fmt.Errorf("%w: its last step can't wait", ErrForward)
	} else if u.Waiter != nil {
		u.Waiter.Before = last.Before
	}
	return u, nil
}

// forwardReader reads a unit.
type forwardReader struct {
	wire.Reader
	databases uint64
	reported  *Notification
}

// ops reads steps: those of the transaction that is step tx, or of the unit, if that is -1.
func (r *forwardReader) ops(held func(uint64) *Watch, tx int) []Op {
	n := r.Count()
	ops := make([]Op, 0, min(n, 1024))
	for i := 0; i < n && !r.Bad; i++ {
		op := Op{Slot: -1}
		kind := r.Byte()
		if kind == forwardAlso {
			op.Also = r.neededKeys()
			kind = r.Byte()
		}
		switch {
		case kind == forwardRaw:
			op.Raw = r.Bytes()
		case kind == forwardTx && tx < 0:
			state, number := r.Byte(), r.Number()
			if state != unwatched {
				if op.Watch = held(number); op.Watch == nil || state != watchedHere {
					op.Watch = &Watch{dirty: true}
				}
			}
			op.Tx = r.ops(held, i)
		case kind == forwardCommand:
			if flags := r.command(&op, tx >= 0 && (&Op{Tx: ops}).Bundles()); tx < 0 {
				r.reported.hook(&op, flags, i, 0)
			} else {
				r.reported.hook(&op, flags, tx, i)
			}
		default:
			r.Fail()
		}
		ops = append(ops, op)
	}
	return ops
}

// command reads one, which only in a bundle can be about what lies aside.
func (r *forwardReader) command(op *Op, bundled bool) (flags byte) {
	flags = r.Byte()
	op.NoTouch, op.reported = flags&forwardNoTouch != 0, flags&forwardReported != 0
	db := r.Number()
	op.Cmd = CommandOf(string(r.Bytes()))
	op.Args = make([][]byte, r.Count())
	for i := range op.Args {
		op.Args[i] = r.Bytes()
	}
	if flags&forwardAs != 0 {
		op.RunAs = &RunAs{Rules: string(r.Bytes())}
	}
	if op.Cmd == nil || op.Cmd.Read == nil && op.Cmd.Write == nil && op.Cmd.Aside == nil || !op.Cmd.ArityOK(len(op.Args)) ||
		db >= r.databases && (!bundled || db != keyspace.Aside) {
		r.Fail()
		return 0
	}
	op.DB = int(db)
	op.Cmd = op.Cmd.For(op.Args)
	return flags
}
