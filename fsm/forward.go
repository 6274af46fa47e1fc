package fsm

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/resp"
)

// This file encodes batches for forwarding to another node. In plain (non-cluster) mode, every node
// accepts all commands, and forwards them to the shard's primary, which treats them like those of
// its own clients. The session stays on the client's node, so it survives a change of primary.
//
// A batch has this format, where "bytes" is a uvarint length followed by the data:
//
//	u8 protocol, uvarint client, u8 batch flags, uvarint Unit.Room, uvarint Unit.Measure
//	with forwardBorrowed: the transaction and its transferred keys (Borrowed.append)
//	with forwardTogether: the output of appendClients
//	uvarint number of operations, and the operations
//	the modes of the transferred keys (rules.KeyModes)
//
// Only a cross-shard transaction has transferred keys, which other shards have locked and sent for
// it (forward_cross_shard.go). The transactions of several clients can share those keys and one
// batch. appendClients then identifies the client of each operation (lending_batch.go).
//
// An operation starts with a u8 kind:
//
//	forwardCommand  u8 flags, uvarint database, bytes name, uvarint count, bytes per argument,
//	                and with forwardAs, bytes ACL rules
//	forwardTx       u8 watch state, uvarint watch number, uvarint count, the operations
//	forwardRaw      bytes of a reply that is already known
//	forwardAlso     Op.Also (appendNeededKeys, rules.ScriptKeys), then one of the other kinds

// ErrForward is returned for a malformed batch from another node.
var ErrForward = errors.New("malformed unit from another node")

const (
	forwardCommand byte = iota
	forwardTx
	forwardRaw
	forwardAlso // Undeclared keys of the next operation.
)

// These are the flags of a batch. Releases without Unit.ReadOnly know only forwardWaits.
const (
	forwardWaits    = 1 << iota // The last operation may block.
	forwardReadOnly             // See Unit.ReadOnly.
	forwardBorrowed             // Transferred keys follow Measure.
	forwardTogether             // The output of appendClients follows them.
	forwardOrder                // Unit.Order takes this bit and the next.
	_
	forwardUnsharded // See Unit.Unsharded. Releases before 0.8.0 ignore it.
	forwardResults   // See Unit.ReadsResults. They also ignore this.
)

// These are the flags of a command.
const (
	forwardNoTouch = 1 << iota
	forwardAs
	forwardTracked  // The session tracks the keys that it reads.
	forwardNested   // The session observes the script's commands.
	forwardShown    // It also needs their full arguments.
	forwardReported // See Unit.MarkReported. Releases before 0.8.0 ignore it.
)

// These are the watch states of a forwarded transaction.
const (
	unwatched   byte = iota
	watchedHere      // The receiver holds the watch with this number.
	watchBroken
)

// AppendForward encodes a batch for the node that will run it. watch returns the number under which
// that node holds a watch. If it returns false, the transaction aborts as if a key had changed.
func AppendForward(dst []byte, u *Unit, watch func(*Watch) (uint64, bool)) []byte {
	dst = append(slices.Grow(dst, u.ForwardSize()), byte(u.Reply.Proto))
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

// ForwardSize estimates the encoded size of a batch, so that its buffer is allocated once.
func (u *Unit) ForwardSize() int {
	const perKey = 32
	size := forwardSize(u.Ops)
	if b := u.Borrowed(); b != nil {
		for i := range b.Loans {
			for j := range b.Loans[i].Keys {
				k := &b.Loans[i].Keys[j]
				size += perKey + len(k.Key) + len(k.Value)
			}
		}
	}
	return size
}

func forwardSize(ops []Op) int {
	const header, perOp, perArg = 24, 16, 3
	size := header
	for i := range ops {
		size += perOp + len(ops[i].Raw)
		for _, a := range ops[i].Args {
			size += perArg + len(a)
		}
		if ops[i].Tx != nil {
			size += forwardSize(ops[i].Tx)
		}
	}
	return size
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
			dst = wire.AppendBytes(dst, nameOf(op.Cmd)) // The receiver selects the variant with Command.For.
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

// ParseForward is the inverse of AppendForward. The batch refers to b. It has an empty Reply, and a
// new Waiter if its last operation may block. held returns the watch with a number, or nil.
//
// A session observes its tracked reads and its scripts' commands through callbacks (Op.Before and
// Op.Nested), which cannot be forwarded. The decoded operations record those calls in notes
// instead, to be replayed on the session's node.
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
	var borrowed []*Borrowed // One for each operation.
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

// forwardReader decodes a forwarded batch or its components.
type forwardReader struct {
	wire.Reader
	databases uint64
	reported  *Notification
}

// ops decodes the operations of the transaction at index tx, or those of the batch if tx is -1.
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
			op.Raw, op.sentRaw = r.Bytes(), true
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

// command decodes one command. It may use the hidden metadata database only in a bundle, which is a
// transaction that applies another region's writes (region_bundles.go).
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
