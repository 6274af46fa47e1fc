package fsm

import (
	"bytes"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// This file keeps commands from exhausting the memory of the process. The limit maxmemory is a
// separate matter (memory.go).
//
// A few commands allocate far more than the size of their arguments: a SETBIT of twenty bytes can
// need half a gigabyte. Every replica must run a committed command, so a process without enough
// memory would crash, and crash again at every restart. Such commands therefore declare their needs
// in advance (Command.Needs). The primary checks them before it logs the command. A script pays for
// them from its budget, which is the same on all replicas.

// errNoMemory is the reply to a command for which the process lacks memory.
const errNoMemory = "OOM the process has no memory left for this command, nothing was executed"

// errScriptNoMemory is that reply for a command of a script that has already written.
const errScriptNoMemory = "OOM the process has no memory left for this command, the script's earlier writes remain"

// errTxNoMemory is that reply for a transaction.
const errTxNoMemory = "EXECABORT Transaction discarded because of: " + errNoMemory

// These errors replace a reply for which the process lacks memory.
const (
	errNoReply        = "OOM the process has no memory left for the reply"
	errNoReplyToWrite = errNoReply + ", the command was executed"
)

// ErrExecutedWithoutReply is the one of them which promises that the operation has taken effect.
const ErrExecutedWithoutReply = errNoReplyToWrite

// ReplyDropped reports whether reply is the error that replaces the reply to an operation that has
// run. Use it only for transactions, whose own reply is never such an error.
func ReplyDropped(reply []byte) bool {
	return bytes.HasPrefix(reply, []byte("-"+errNoReply))
}

// DropReply writes that error in place of everything that w holds after mark.
func (o *Op) DropReply(w *resp.Writer, mark int) { w.Refuse(mark, o.noReply()) }

// noReply returns the error that replaces the reply to an operation of a log entry.
func (o *Op) noReply() string {
	if o.Writes() {
		return errNoReplyToWrite
	}
	return errNoReply
}

// Needs returns how many bytes op would allocate at once in the current state, beyond the size of
// its arguments.
func (m *Machine) Needs(op *Op) int64 {
	if op.Cmd == nil || !op.Cmd.HasEstimate() || !op.Cmd.ArityOK(len(op.Args)) {
		return 0
	}
	return m.needs(op.Cmd, op.Args, op.DB, m.now)
}

// estimates reports whether the shard's feature level has the estimate for these arguments.
func (m *Machine) estimates(cmd *Command, args [][]byte) bool {
	return cmd.EstimatedFrom == nil || m.level.Has(cmd.EstimatedFrom(args))
}

func (m *Machine) needs(cmd *Command, args [][]byte, db int, now int64) int64 {
	if !m.estimates(cmd, args) {
		return 0
	}
	if cmd.Allocates != nil && (cmd.MayNeed == nil || cmd.MayNeed(args)) {
		p := m.borrowProbe(db, args, now)
		defer p.release()
		return cmd.Allocates(&p.ReadCall, cmd)
	}
	return m.scriptPrice(cmd, args, db, now)
}

// scriptPrice returns the most that a script pays for a command from its memory budget. That is
// Command.Needs, even if Command.Allocates has a closer estimate. That estimate may be higher, and
// a script which an earlier release ran must stay within its budget.
func (m *Machine) scriptPrice(cmd *Command, args [][]byte, db int, now int64) int64 {
	if cmd.MayNeed != nil && !cmd.MayNeed(args) {
		return 0
	}
	p := m.borrowProbe(db, args, now)
	defer p.release()
	return cmd.Needs(&p.ReadCall, cmd)
}

// StoredBytes estimates by how much the arguments of a write can make the data grow. A short
// element takes far more than its length, for its place in a table and an index.
func (o *Op) StoredBytes() (bytes int64) {
	perArgument := int64(96)
	if o.Cmd != nil {
		perArgument = max(perArgument, o.Cmd.ElementBytes)
	}
	for _, arg := range o.Args {
		bytes += int64(len(arg)) + perArgument
	}
	for i := range o.Tx {
		bytes += o.Tx[i].StoredBytes()
	}
	return bytes
}

// HasDemand reports whether Machine.Demand or Machine.WriteBackBytes can be above zero for o.
func (o *Op) HasDemand() (found bool) {
	o.eachCommand(func(op *Op) { found = found || op.declaresNeeds() })
	return found || o.Borrowed != nil || o.askedMemory() > 0
}

// Demand returns how many bytes the commands of op need in the current state: what all its writes
// allocate, and the most that one command needs temporarily.
func (m *Machine) Demand(op *Op) int64 {
	var temporary int64
	op.eachCommand(func(op *Op) {
		if op.Cmd.Write == nil {
			temporary = max(temporary, m.Needs(op))
		} else {
			temporary = max(temporary, m.rewrites(op.Cmd, op.Args, op.DB))
		}
	})
	return max(m.writeNeeds(op)+temporary, op.askedMemory())
}

// rewrites returns how many bytes a write needs temporarily, while it builds a new version of a
// value beside the old one.
func (m *Machine) rewrites(cmd *Command, args [][]byte, db int) int64 {
	if cmd.Rewrites == nil || !cmd.ArityOK(len(args)) {
		return 0
	}
	p := m.borrowProbe(db, args, m.now)
	defer p.release()
	return cmd.Rewrites(&p.ReadCall)
}

// noMemory returns the error of an operation that does not fit.
func (o *Op) noMemory() string {
	if o.Tx != nil {
		return errTxNoMemory
	}
	return errNoMemory
}

// Unaffordable replaces operation i, for which the process lacks memory, with an error reply.
func (u *Unit) Unaffordable(i int) {
	w := resp.Writer{}
	w.Error(u.Ops[i].noMemory())
	u.Reply.Errors++
	u.Ops[i] = Op{Raw: w.Buf, Slot: -1}
}

// largeAllocation is the size in bytes from which the process is asked for memory in advance.
const largeAllocation = 4 << 20

// lacksRoom reports whether the process lacks the memory that a read needs.
func (m *Machine) lacksRoom(op *Op) bool {
	if m.room == nil {
		return false
	}
	n := m.Demand(op)
	return n >= knob.LargeAllocation.Of64(largeAllocation) && !m.room(n)
}

// MayHold serves ReadCall.Hold.
func (h callHost) MayHold(bytes, total int64) bool {
	m := h.f.m
	if h.f.Unlogged {
		return m.room == nil || m.room(bytes)
	}
	if m.runs.Has(rules.CountedMemory) && !m.allows(total) {
		return false
	}
	m.collectIfShort(bytes)
	return true
}

// collectIfShort waits for a garbage collection if the process is short of memory, or would be
// after allocating needed bytes.
func (m *Machine) collectIfShort(needed int64) {
	if m.collect != nil {
		m.collect(needed)
	}
}

// negligibleNeeds is the size in bytes below which a command neither waits for others nor aborts a
// snapshot.
const negligibleNeeds = 128 << 10

// awaitMemory makes room for a command that is about to allocate needed bytes. If memory is short,
// it waits for a garbage collection. A large command may then also wait for large commands in other
// goroutines to end (Options.Begin), so that their allocations do not add up. The caller must call
// end after the command, unless it is nil.
func (m *Machine) awaitMemory(needed int64) (end func()) {
	if needed < negligibleNeeds || m.beginStep == nil {
		m.collectIfShort(needed)
		return nil
	}
	return m.beginStep(needed)
}

// noMemory is the limit that the primary logs when the process is out of memory (DenyMemory).
// Memory usage always exceeds it.
const noMemory = 1

// inPlace reports whether op may run although the process is out of memory.
//
// Such a process refuses the commands that are flagged DenyOOM (see DenyMemory). However, most
// writes only replace existing data, such as a counter or the state of a device. They may run if
// Command.InPlace guarantees that they do not grow the data. The reserve of package headroom covers
// temporary allocations, such as the new value while the old one still exists.
//
// This exception does not apply to maxmemory, which considers only the flag, as in Redis.
func (m *Machine) inPlace(op *Op) bool {
	if m.deny != noMemory || op.Cmd.InPlace == nil || !m.runs.Has(rules.ReplacesWhenFull) || !op.Cmd.ArityOK(len(op.Args)) {
		return false
	}
	return op.Cmd.InPlace(&m.probe(op.DB, op.Args, m.now).ReadCall)
}

// standIn returns the DUMP payload that is sent instead of v to a cross-shard transaction that does
// not need the value. It is a string that holds the size of v in bytes, from which inPlace can tell
// whether a command such as MSET grows the data. If v is a hash whose fields all expire, it is
// instead a hash with one field, so that the key disappears at the same time.
func standIn(v *keyspace.Value) []byte {
	if v.Kind() == keyspace.KindHash && v.Hash().Volatile() == v.Hash().Len() {
		var last int64
		v.Hash().Each(func(field, _ []byte) bool {
			last = max(last, v.Hash().ExpireAt(field))
			return true
		})
		h, limits := keyspace.NewHashValue(keyspace.NewHashTable(1)), keyspace.DefaultLimits()
		h.Hash().SetExpiring([]byte("f"), nil, last, &limits)
		return rdb.AppendWholeDump(nil, &h)
	}
	n := v.MemUsage()
	if v.Kind() == keyspace.KindString {
		n = v.StrLen()
	}
	s := keyspace.NewString(strconv.AppendInt(nil, int64(n), 10))
	return rdb.AppendWholeDump(nil, &s)
}
