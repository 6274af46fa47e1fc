package fsm

import (
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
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
	return cmd.Needs(&m.probe(db, args, now).ReadCall, cmd)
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

// A process that has no memory left refuses what may need some, by the flag of the command (DenyMemory). Most of it only replaces what is
// there: the state of a device that reports each second, a counter. So a command can say by Command.InPlace that it surely leaves no more
// behind than it found, and runs. What is gone for a moment, as the old value beside the new one, has room in the reserve: see package headroom.
//
// maxmemory goes by the flag alone, as in Redis.

// noMemory is the limit that DenyMemory names: more than that is always used.
const noMemory = 1

// inPlace reports whether a step may run although the process has no memory left.
func (m *Machine) inPlace(op *Op) bool {
	if m.deny != noMemory || op.Cmd.InPlace == nil || !m.runs.Has(rules.ReplacesWhenFull) || !op.Cmd.ArityOK(len(op.Args)) {
		return false
	}
	return op.Cmd.InPlace(&m.probe(op.DB, op.Args, m.now).ReadCall)
}

// standIn returns the value with which a key goes to a transaction that needs none: a string that says how many bytes it has.
func standIn(v *keyspace.Value) []byte {
	n := v.MemUsage()
	if v.Kind() == keyspace.KindString {
		n = v.StrLen()
	}
	s := keyspace.NewString(strconv.AppendInt(nil, int64(n), 10))
	return rdb.AppendWholeDump(nil, &s)
}
