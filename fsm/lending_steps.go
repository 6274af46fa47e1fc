package fsm

import (
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// A cross-shard transaction has three steps: the participants lock and transfer ("lend") their
// keys, the coordinating shard runs the commands, and write-backs return the new values and unlock
// the keys. Each step is logged, so that a new primary can finish the transaction.

// These internal commands record cross-shard transactions in the log. <node> is the client's node,
// <home> the coordinating shard, and <group> a participant. <number> is a lock number: the index of
// the entry that locked the keys. That is never 0, so #back with 0 only unlocks the keys of an
// aborted transaction.
//
// In a participant's log, each of these begins a MULTI block:
//
//	#lend <id> <node> <home> <tick>  locks the key of each following PERSIST, for reading after
//	                                 #reads, and for writing at first and after #writes
//	#back <id> <number>              a write-back, with RESTORE or DEL for each changed key
//	#part <id> <number>              a SETRANGE holds a part of a write-back that is too large
//	                                 for one entry, encoded by AppendHeldKeys
//	#back <id> <number> <bytes>      applies the write-back in those parts
//
// In the coordinating shard's log, one MULTI block holds the transferred keys and the commands:
//
//	#borrow <id> <node> <home> <tick>
//	#loan <group> <number>           RESTORE follows for each key, or DEL if it is missing
//	#home <slot> ...                 the slots of the coordinating shard's own keys
//	#modes <digits>                  see lending_modes.go
//	#together <count>                so many following transactions share the keys
//	#awaited <hash> ..., #follows    see lending_pipeline.go
//	#run                             the commands follow
//
// Transactions that share the keys begin with #join <id> instead of #borrow and #loan.
//
// lending_large.go describes #grow, which transfers a large value in parts, and entry.go describes
// #watch, which precedes a transaction with watched keys.
//
// The coordinating shard also logs these single commands:
//
//	#never <id> <node> <home> <tick> aborts the transaction, unless it is already decided
//	#paid <id> <group>               the participant has acknowledged its write-back
//	#tick                            advances the logical clock; see coordinatorState
var (
	lendCommand     = lendingCommand("#LEND", 5, nil)
	readsCommand    = lendingCommand("#READS", 1, nil)
	writesCommand   = lendingCommand("#WRITES", 1, nil)
	backCommand     = lendingCommand("#BACK", -3, nil)
	partCommand     = lendingCommand("#PART", 3, nil)
	borrowCommand   = lendingCommand("#BORROW", 5, nil)
	loanCommand     = lendingCommand("#LOAN", 3, nil)
	homeCommand     = lendingCommand("#HOME", -2, nil)
	togetherCommand = lendingCommand("#TOGETHER", 2, nil)
	joinCommand     = lendingCommand("#JOIN", 2, nil)
	runCommand      = lendingCommand("#RUN", 1, nil)
	neverCommand    = lendingCommand("#NEVER", 5, func(c *frame) {
		if tx, err := parseTx(c.Args[1:]); err == nil && !c.m.KeyLoans.Over(&tx) {
			c.m.KeyLoans.remember(&tx)
			c.m.KeyLoans.dropStaged(func(a *stagedValue) bool { return a.id == tx.ID && a.group != 0 })
			c.Int(1)
			return
		}
		c.Int(0)
	})
	paidCommand = lendingCommand("#PAID", 3, func(c *frame) {
		id, _ := unescapeAs(string(c.Args[1]))
		lender, _ := strconv.ParseUint(string(c.Args[2]), 10, 32)
		c.m.KeyLoans.dropWriteBack(id, uint32(lender))
	})
	tickCommand = lendingCommand("#TICK", 1, func(c *frame) { c.m.KeyLoans.tick() })
)

var lendingCommands = []*Command{lendCommand, readsCommand, writesCommand, backCommand, partCommand, borrowCommand, loanCommand, homeCommand, togetherCommand, joinCommand,
	runCommand, neverCommand, paidCommand, tickCommand, growCommand}

// lendingCommand defines an internal command. If write is nil, the command is only a marker within
// a MULTI block, and has no effect by itself.
func lendingCommand(name string, arity int, write func(*frame)) *Command {
	if write == nil {
		write = func(c *frame) { c.OK() }
	}
	return &Command{Write: onWrite(write), Level: rules.LendsKeys, Spec: command.Spec{Name: name, Arity: arity}}
}

func lendingOp(c *Command, words ...string) Op {
	args := make([][]byte, 1+len(words))
	args[0] = appendLower(nil, c.Name)
	for i, w := range words {
		args[1+i] = []byte(w)
	}
	return Op{Cmd: c, Args: args, Slot: -1}
}

func appendLower(dst []byte, name string) []byte {
	for _, c := range []byte(name) {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		dst = append(dst, c)
	}
	return dst
}

// words encodes a transaction as <id> <node> <home> <tick>. The node has the prefix "n", so that
// its word is never empty.
func (t *Across) words() []string {
	return []string{escapeAs(t.ID), "n" + escapeAs(t.Node), strconv.FormatUint(uint64(t.Home), 10), strconv.FormatUint(t.Tick, 10)}
}

// parseTx is the inverse of Across.words.
func parseTx(args [][]byte) (t Across, err error) {
	if len(args) != 4 || len(args[1]) == 0 {
		return t, fmt.Errorf("%w: transaction %.80q", ErrEntry, args)
	}
	home, err1 := strconv.ParseUint(string(args[2]), 10, 32)
	tick, err2 := strconv.ParseUint(string(args[3]), 10, 64)
	id, err3 := unescapeAs(string(args[0]))
	node, err4 := unescapeAs(string(args[1][1:]))
	if err1 != nil || err2 != nil || err3 != nil || err4 != nil {
		return t, fmt.Errorf("%w: transaction %.80q", ErrEntry, args)
	}
	return Across{ID: id, Node: node, Home: uint32(home), Tick: tick}, nil
}

// Lend returns the operation that locks keys for a transaction. If watch is not nil, it runs only
// if no watched key has changed, like any transaction that writes (see Op.Tx).
func Lend(tx *Across, keys []NeededKey, watch *Watch) Op {
	ops, writes := append(make([]Op, 0, len(keys)+2), lendingOp(lendCommand, tx.words()...)), true
	for _, k := range keys {
		if k.Writes != writes {
			if writes = k.Writes; writes {
				ops = append(ops, lendingOp(writesCommand))
			} else {
				ops = append(ops, lendingOp(readsCommand))
			}
		}
		ops = append(ops, Op{Cmd: writeNamed("PERSIST"), Args: [][]byte{[]byte("PERSIST"), k.Key}, DB: k.DB, Slot: -1})
	}
	return Op{Tx: ops, Slot: -1, Watch: watch}
}

// TakeBack returns the operation that applies a write-back and releases its locks. See
// KeyLoans.applyWriteBack.
func TakeBack(id string, number uint64, changed []HeldKey) Op {
	ops := append(make([]Op, 0, len(changed)+1), lendingOp(backCommand, escapeAs(id), strconv.FormatUint(number, 10)))
	for i := range changed {
		ops = append(ops, changed[i].op())
	}
	return Op{Tx: ops, Slot: -1}
}

// TakePart returns the operation that logs a part of a large write-back. at is its offset in the
// output of AppendHeldKeys.
func TakePart(id string, number uint64, at int, part []byte) Op {
	return Op{Slot: -1, Tx: []Op{lendingOp(partCommand, escapeAs(id), strconv.FormatUint(number, 10)),
		{Cmd: writeNamed("SETRANGE"), Args: [][]byte{[]byte("SETRANGE"), []byte(id), strconv.AppendInt(nil, int64(at), 10), part}, Slot: -1}}}
}

// TakeParts is like TakeBack for a write-back that TakePart has logged. bytes is its total size.
func TakeParts(id string, number uint64, bytes int) Op {
	return Op{Tx: []Op{lendingOp(backCommand, escapeAs(id), strconv.FormatUint(number, 10), strconv.Itoa(bytes))}, Slot: -1}
}

// Never returns the operation that aborts an undecided transaction at the coordinating shard.
func Never(tx *Across) Op { return lendingOp(neverCommand, tx.words()...) }

// Paid returns the operation that drops a pending write-back once its participant has applied it.
func Paid(id string, lender uint32) Op {
	return lendingOp(paidCommand, escapeAs(id), strconv.FormatUint(uint64(lender), 10))
}

// Tick returns the operation that advances the logical clock by which transactions time out.
func Tick() Op { return lendingOp(tickCommand) }

// op returns the RESTORE or DEL that reproduces the key.
func (h *HeldKey) op() Op {
	value := h.Value
	if h.Aside != nil {
		value = rdb.AppendWholeDump(nil, h.Aside)
	}
	if value == nil {
		return Op{Cmd: writeNamed("DEL"), Args: [][]byte{[]byte("DEL"), h.Key}, DB: h.DB, Slot: -1}
	}
	return Op{Cmd: writeNamed("RESTORE"), DB: h.DB, Slot: -1,
		Args: [][]byte{[]byte("RESTORE"), h.Key, strconv.AppendInt(nil, h.ExpireAt, 10), value, []byte("REPLACE"), []byte("ABSTTL")}}
}

// heldBy is the inverse of HeldKey.op.
func heldBy(op *Op) HeldKey {
	h := HeldKey{DB: op.DB, Key: op.Args[1]}
	if len(op.Args) > 3 {
		h.Value = op.Args[3]
		h.ExpireAt, _ = keyspace.ParseInt(op.Args[2])
	}
	return h
}

// Check returns an error if the value cannot be decoded.
func (h *HeldKey) Check() error {
	if h.Value == nil || h.InParts() || h.isPlaceholder() { // KeyLoans.grow checks the parts.
		return nil
	}
	_, err := h.value()
	return err
}

// neverDecided is an index for #watch that matches no entry, so that the transaction aborts.
const neverDecided = math.MaxInt64

// appendBorrowed appends a cross-shard transaction and its transferred keys to a log entry.
func appendBorrowed(dst []byte, op *Op, db int, now int64, applied uint64) ([]byte, int) {
	b := op.Borrowed
	op.OwnSlots()
	if op.Watch != nil {
		if op.decided = applied; op.Watch.Dirty() {
			op.decided = neverDecided // It is still logged, so that the shard records the abort.
		}
		dst = append(strconv.AppendUint(append(dst, "#watch "...), op.decided, 10), '\r', '\n')
	}
	dst = append(dst, "*1\r\n$5\r\nMULTI\r\n"...)
	add := func(step Op) { dst, db = appendOp(dst, &step, db, now) }
	if b.first != nil {
		add(lendingOp(joinCommand, escapeAs(b.Tx.ID)))
	} else {
		add(lendingOp(borrowCommand, b.Tx.words()...))
	}
	for i := range b.Loans {
		lo := &b.Loans[i]
		add(lendingOp(loanCommand, strconv.FormatUint(uint64(lo.Group), 10), strconv.FormatUint(lo.Number, 10)))
		for j := range lo.Keys {
			add(lo.Keys[j].op())
		}
	}
	perLine := knob.AnnotationItems.Of(100) // an annotation line is limited
	for at := 0; at < len(b.slots); at += perLine {
		line := lendingOp(homeCommand)
		for _, s := range b.slots[at:min(at+perLine, len(b.slots))] {
			line.Args = append(line.Args, strconv.AppendUint(nil, uint64(s), 10))
		}
		add(line)
	}
	for digits := range slices.Chunk(b.modeDigits(), perLine) {
		add(lendingOp(modesCommand, string(digits)))
	}
	if b.joiners > 0 {
		add(lendingOp(togetherCommand, strconv.Itoa(b.joiners)))
	}
	for _, line := range Awaited(b.Awaited) {
		add(line)
	}
	if b.follows {
		add(lendingOp(followsCommand))
	}
	add(lendingOp(runCommand))
	if op.Tx == nil {
		dst, db = appendOp(dst, op, db, now)
	}
	dst, db = appendTx(dst, op.Tx, db, now)
	return append(dst, "*1\r\n$4\r\nEXEC\r\n"...), db
}

// OwnSlots returns the slots of the transaction's keys that were not transferred. The first call
// needs the shard's read lock, because it reads the watched keys.
func (o *Op) OwnSlots() []uint16 {
	if o.Borrowed.slots != nil {
		return o.Borrowed.slots
	}
	slots, seen := []uint16{}, *o.Borrowed.transferredSlots()
	o.Uses(func(_ int, key []byte, _ Use) {
		if s := hashslot.Of(key); !seen.Has(s) {
			seen.Add(s, s)
			slots = append(slots, s)
		}
	})
	o.Borrowed.slots = slots
	return slots
}

const errPartsMissing = "ERR parts of the values are missing"

// lendingStep runs a transaction that begins with #lend, #back, #part or #grow. It returns false
// for any other.
func (l *KeyLoans) lendingStep(tx []Op, reply *resp.Writer, seed *Rand) bool {
	if len(tx) == 0 || tx[0].Cmd == nil || !tx[0].Internal() {
		return false
	}
	switch tx[0].Cmd {
	case lendCommand:
		l.lend(tx)
	case backCommand:
		if !l.applyWriteBack(tx, reply, seed) {
			reply.Error(errPartsMissing)
		}
	case partCommand:
		l.addWriteBackPart(tx)
	case growCommand:
		if !l.grow(tx) {
			reply.Error(errPartsMissing)
		}
	default:
		return false
	}
	return true
}

// borrows reports whether a transaction decoded from the log is a cross-shard transaction.
func borrows(tx []Op) bool {
	return len(tx) > 0 && (tx[0].Cmd == borrowCommand || tx[0].Cmd == joinCommand)
}

// parseBorrowed restores the operation that appendBorrowed has written as the transaction o.Tx.
func (o *Op) parseBorrowed() {
	tx, b := o.Tx, &Borrowed{}
	var err error
	if tx[0].Cmd == joinCommand {
		b.Tx.ID, _ = unescapeAs(string(tx[0].Args[1]))
		b.first = &Borrowed{} // The preceding transaction has brought the keys.
	} else if b.Tx, err = parseTx(tx[0].Args[1:]); err != nil {
		*o = Op{Raw: []byte{}} // No primary writes a malformed #borrow, so skip it.
		return
	}
	var modes []byte
	at := 1
	for ; at < len(tx) && tx[at].Cmd != runCommand; at++ {
		switch op := &tx[at]; {
		case op.Cmd == loanCommand:
			group, _ := strconv.ParseUint(string(op.Args[1]), 10, 32)
			number, _ := strconv.ParseUint(string(op.Args[2]), 10, 64)
			b.Loans = append(b.Loans, Loan{Group: uint32(group), Number: number})
		case op.Cmd == togetherCommand:
			b.joiners, _ = strconv.Atoi(string(op.Args[1]))
		case op.Cmd == awaitedCommand:
			b.Awaited = append(b.Awaited, parseHashes(op.Args[1:])...)
		case op.Cmd == modesCommand:
			modes = append(modes, op.Args[1]...)
		case op.Cmd == followsCommand:
			b.follows = true
		case op.Cmd == homeCommand:
			for _, a := range op.Args[1:] {
				s, _ := strconv.ParseUint(string(a), 10, 14)
				b.slots = append(b.slots, uint16(s))
			}
		case len(b.Loans) > 0 && len(op.Args) > 1:
			lo := &b.Loans[len(b.Loans)-1]
			lo.Keys = append(lo.Keys, heldBy(op))
		}
	}
	b.takeModes(modes)
	o.Tx, o.Borrowed = tx[min(at+1, len(tx)):], b
}

// Returns reports whether the operation is a write-back.
func (o *Op) Returns() bool { return len(o.Tx) > 0 && o.Tx[0].Cmd == backCommand }
