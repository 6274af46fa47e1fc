package fsm

import (
	"encoding/binary"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
)

// A few commands need far more memory than they have bytes: SETBIT makes half a gigabyte of twenty. Every replica runs
// what is in the log, so a process that has no room for that ends, and again at each start. So such commands say beforehand what they
// need (Command.Needs). The leader asks before it takes one into the log, and a script pays for it from its budget, which is the same on
// all replicas.

// errNoMemory is the reply to a command for which the process has no room.
const errNoMemory = "OOM the process has no memory left for this command, nothing was executed"

// The replies in the place of those for which the process has no room.
const (
	errNoReply        = "OOM the process has no memory left for the reply"
	errNoReplyToWrite = errNoReply + ", the command was executed"
)

// noReply returns what is said in the place of the reply to a step of an entry.
func (o *Op) noReply() string {
	if o.Writes() {
		return errNoReplyToWrite
	}
	return errNoReply
}

// Needs returns how many bytes a step needs at once, beside those of its arguments, as the state is now.
func (m *Machine) Needs(op *Op) int64 {
	if op.Cmd == nil || op.Cmd.Needs == nil || !op.Cmd.ArityOK(len(op.Args)) {
		return 0
	}
	return m.needs(op.Cmd, op.Args, op.DB, m.now)
}

func (m *Machine) needs(cmd *Command, args [][]byte, db int, now int64) int64 {
	return cmd.Needs(&ReadCall{Request: Request{&resp.Writer{Discard: true}, args}, DB: db, now: now, m: m}, cmd)
}

// Unaffordable puts the error in the place of a step for which the process has no room.
func (u *Unit) Unaffordable(i int) {
	w := resp.Writer{}
	if u.Ops[i].Tx != nil {
		w.Error("EXECABORT Transaction discarded because of: " + errNoMemory)
	} else {
		w.Error(errNoMemory)
	}
	u.Reply.Errors++
	u.Ops[i] = Op{Raw: w.Buf, Slot: -1}
}

// lacksRoom reports whether the process has no room for what a read needs.
func (m *Machine) lacksRoom(op *Op) bool {
	const asking = 4 << 20
	if m.room == nil {
		return false
	}
	n := m.Needs(op)
	return n >= asking && !m.room(n)
}

// prepare has the process make room for what a command needs, if it can. Nobody can refuse it any more.
func (m *Machine) prepare(cmd *Command, args [][]byte, db int) {
	if m.room == nil || cmd.Needs == nil || !cmd.ArityOK(len(args)) {
		return
	}
	if n := m.needs(cmd, args, db, m.now); n > 0 {
		m.room(n)
	}
}

// growthBytes is what a string takes that gets a byte at an offset: if it has to become longer there are two of it for a moment.
func growthBytes(c *ReadCall, key []byte, last int64) int64 {
	old := int64(0)
	if e := c.peek(key); e != nil && e.Kind() == keyspace.KindString {
		old = int64(e.StrLen())
	}
	if last < old || last >= keyspace.MaxString {
		return 0
	}
	return last + 1
}

func setbitNeeds(c *ReadCall, _ *Command) int64 {
	bit, ok := bitOffset(c, 2, 0)
	if !ok {
		return 0
	}
	return growthBytes(c, c.Args[1], bit>>3)
}

func bitfieldNeeds(c *ReadCall, _ *Command) int64 {
	_, last, ok := fieldOps(c)
	if !ok || last < 0 {
		return 0
	}
	return growthBytes(c, c.Args[1], last>>3)
}

func setrangeNeeds(c *ReadCall, _ *Command) int64 {
	offset, ok := keyspace.ParseInt(c.Args[2])
	if !ok || offset < 0 || offset >= keyspace.MaxString || len(c.Args) < 4 || len(c.Args[3]) == 0 {
		return 0
	}
	return growthBytes(c, c.Args[1], offset+int64(len(c.Args[3]))-1)
}

func appendNeeds(c *ReadCall, _ *Command) int64 {
	if e := c.peek(c.Args[1]); e != nil && e.Kind() == keyspace.KindString {
		return int64(e.StrLen() + len(c.Args[2]))
	}
	return 0
}

// valueNeeds is for commands that replace a string and reply it: a reply for which there is no room would be lost.
func valueNeeds(c *ReadCall, _ *Command) int64 {
	if e := c.peek(c.Args[1]); e != nil && e.Kind() == keyspace.KindString {
		return int64(e.StrLen())
	}
	return 0
}

func setNeeds(c *ReadCall, cmd *Command) int64 {
	for _, a := range c.Args[3:] {
		if isWord(a, "GET") {
			return valueNeeds(c, cmd)
		}
	}
	return 0
}

// copyNeeds is for commands that make a value of others: no more than all of these together.
func copyNeeds(c *ReadCall, cmd *Command) (bytes int64) {
	var buf [16]int
	keys, _ := cmd.AppendKeys(buf[:0], c.Args)
	for _, k := range keys {
		if e := c.peek(c.Args[k]); e != nil {
			bytes += int64(e.MemUsage())
		}
	}
	return bytes
}

// restoreNeeds is for RESTORE: strings say how long they are when they aren't compressed any more. Others are taken to become
// four times as large.
func restoreNeeds(c *ReadCall, _ *Command) int64 {
	if len(c.Args) < 4 {
		return 0
	}
	const compressed, in14Bits, in32Bits = 0xc3, 0x40, 0x80
	b := c.Args[3]
	if len(b) < 16 || b[0] != 0 || b[1] != compressed {
		return 4 * int64(len(b))
	}
	b = b[2:]
	length := func() (n int64) { // of a length in an RDB file
		switch {
		case b[0] < in14Bits:
			n, b = int64(b[0]), b[1:]
		case b[0] < in32Bits:
			n, b = int64(b[0]&0x3f)<<8|int64(b[1]), b[2:]
		default:
			n, b = int64(binary.BigEndian.Uint32(b[1:])), b[5:]
		}
		return n
	}
	length() // compressed
	return min(length(), keyspace.MaxString)
}
