package fsm

import (
	"bytes"
	"fmt"
	"slices"
	"strconv"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// A cross-shard transaction normally transfers all values to its coordinating shard. To avoid
// copying a large value, its own shard (a "participant") can keep it. The commands on it are then
// delegated: the participant runs them after the commit, in the write-back that unlocks its keys.
//
// If a participant has kept the values of some keys, the transaction ends with
//
//	#delegate <participant> <commands>    its index in Borrowed.Loans, and the commands to run there
//
// The commands also stay in their places, so that the coordinating shard refuses the transaction
// for the usual reasons. It replies null to them, and the client's node replaces those replies with
// the participant's. The copy in #delegate is needed because the log omits a transaction's reads.

var delegateCommand = &Command{
	Write: onWrite(delegate), Binary: true, Forwardable: true, Level: rules.Delegation,
	Spec: command.Spec{Name: "#DELEGATE", Arity: 3},
}

// delegate implements #delegate. It saves the commands for the participant's write-back.
func delegate(c *frame) {
	b := c.m.KeyLoans.step
	if i, err := strconv.Atoi(string(c.Args[1])); err == nil && b != nil && i >= 0 && i < len(b.commands) {
		b.commands[i] = append(b.commands[i], c.Args[2]...)
	}
	c.OK()
}

// delegates reports whether a participant will run a command. b may be nil.
func (b *runningTx) delegates(op *Op) (is bool) {
	if b != nil && b.hasKept {
		op.Uses(func(db int, key []byte, _ Use) { is = is || b.sent(db, key) == sendsNothing })
	}
	return is
}

// skipDelegated takes the place of a command that a participant will run. It still invalidates the
// written keys for CLIENT TRACKING, because the transaction's own client may have cached them.
func (m *Machine) skipDelegated(op *Op, reply *resp.Writer) {
	op.begin()
	op.Uses(func(_ int, key []byte, use Use) {
		if use.Writes {
			m.invalidateTransferred(key)
		}
	})
	reply.Null()
}

// Delegation tracks the delegated commands of transactions that run together.
type Delegation struct {
	commands map[*Unit][]delegated
	original map[*Unit][]Op
	replies  map[string][]byte // By tag, as a RESP integer.
	tags     uint64
}

type delegated struct {
	position int    // In its transaction.
	tag      uint64 // Sent with the command and returned with its reply, to match the two.
	shard    uint32
	sign     int64 // If it is not zero, the reply is added to that of DBSIZE with this sign.
}

// Delegate appends #delegate to the transactions that use kept values. The client's node calls it
// once the keys are locked, with what each participant has sent (loans). It returns nil if no value
// was kept. Otherwise, call Restore after the transactions have run.
func Delegate(units []*Unit, loans []Loan) *Delegation {
	keepers := map[watchedKey]int{}
	for i := range loans {
		kept, _ := loans[i].Prepared()
		for _, k := range kept {
			if k.sends == sendsNothing {
				keepers[watchedKey{k.DB, string(k.Key)}] = i
			}
		}
	}
	if len(keepers) == 0 {
		return nil
	}
	d := &Delegation{commands: map[*Unit][]delegated{}, original: map[*Unit][]Op{}, replies: map[string][]byte{}}
	for _, u := range units {
		d.add(u, loans, keepers)
	}
	return d
}

// add delegates the commands of one transaction. keepers has the position in loans for each kept key.
func (d *Delegation) add(u *Unit, loans []Loan, keepers map[watchedKey]int) {
	tx, texts := u.Ops[0].Tx, make([][]byte, len(loans))
	counts := make([][]byte, len(loans)) // They precede the texts.
	for position := range tx {
		encode := func(dst []byte, lender int, sign int64) []byte {
			d.tags++
			d.commands[u] = append(d.commands[u], delegated{position, d.tags, loans[lender].Group, sign})
			return (&sentCommand{Unlisted(tx[position]), d.tags, u.Reply.Proto}).append(dst)
		}
		lender := -1
		tx[position].Uses(func(db int, key []byte, _ Use) {
			if i, kept := keepers[watchedKey{db, string(key)}]; kept {
				lender = i
			}
		})
		for i, text := range texts {
			if i == lender {
				texts[i] = encode(text, i, 0)
			} else if text != nil && tx[position].listsSize() {
				// The coordinating shard's DBSIZE misses what the delegated commands before it
				// change. The participant runs DBSIZE before and after them, and Complete adds the
				// difference.
				counts[i], texts[i] = encode(counts[i], i, -1), encode(text, i, 1)
			}
		}
	}
	d.original[u], u.Ops[0].Tx = tx, slices.Clip(tx)
	for i, text := range texts {
		if text != nil {
			args := [][]byte{[]byte("#delegate"), []byte(strconv.Itoa(i)), slices.Concat(counts[i], text)}
			u.Ops[0].Tx = append(u.Ops[0].Tx, Op{Cmd: delegateCommand, Args: args, Slot: -1})
		}
	}
}

func integerIn(reply []byte) int64 {
	n, _ := strconv.ParseInt(string(bytes.Trim(reply, ":\r\n")), 10, 64)
	return n
}

// Restore removes what Delegate has appended.
func (d *Delegation) Restore() {
	for u, tx := range d.original {
		u.Ops[0].Tx = tx
	}
}

// Shards returns the participants that run commands of u.
func (d *Delegation) Shards(u *Unit) (shards []uint32) {
	for _, c := range d.commands[u] {
		if !slices.Contains(shards, c.shard) {
			shards = append(shards, c.shard)
		}
	}
	return shards
}

// Hear takes the replies of one participant, each of which follows its command's tag.
func (d *Delegation) Hear(replies []byte) {
	for all := resp.Split(replies); len(all) > 1; all = all[2:] {
		d.replies[string(all[0])] = all[1]
	}
}

// Complete puts the participants' replies into the array that begins at u.Reply.Buf[from]. If one is
// missing, its participant had no memory for it, and the client gets the error for that.
func (d *Delegation) Complete(u *Unit, from int) {
	w, op := u.Reply, &u.Ops[0]
	elements := resp.Split(bytes.Clone(w.Buf[from+resp.HeadLen(w.Buf[from:]):]))
	for _, c := range d.commands[u] {
		reply := d.replies[":"+strconv.FormatUint(c.tag, 10)+"\r\n"]
		if reply == nil || len(elements) < len(op.Tx) {
			op.DropReply(w, from)
			return
		}
		if c.sign != 0 {
			reply = fmt.Appendf(nil, ":%d\r\n", integerIn(elements[c.position])+c.sign*integerIn(reply))
		}
		if elements[c.position] = reply; reply[0] == '-' {
			w.Errors++
		}
	}
	w.Buf = w.Buf[:from]
	w.Array(len(op.Tx))
	for _, reply := range elements[:len(op.Tx)] {
		w.Raw(reply)
	}
	if w.Overflows(from) {
		op.DropReply(w, from)
	}
}
