package transport

import (
	"bytes"
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// reporter records a session's commands and error replies in the statistics. The session's
// goroutine owns it, and lends it to the shard while it waits for a script.
type reporter struct {
	observer Observer // nil if commands are not reported
	counts   *counters
	specs    *specIndex

	nestedError []byte // last error of a command that a script in the current batch called
}

func (r *reporter) observe(spec *command.Spec, n int, took time.Duration, failed bool) {
	if o := r.observer; o != nil && spec != nil {
		o.Commands(spec, n, took, failed)
	}
}

// observeFailure reports an error separately from observe. ran is false if the command was rejected
// before it could run.
func (r *reporter) observeFailure(spec *command.Spec, ran bool) {
	if o := r.observer; o != nil && spec != nil {
		o.Failure(spec, ran)
	}
}

// observeRuns reports the commands of a batch as successful, with one call for each run of the same
// command. For a batch with error replies, the session calls countErrors instead.
func (r *reporter) observeRuns(ops []fsm.Op, took time.Duration) {
	if r.observer == nil {
		return
	}
	for i := 0; i < len(ops); {
		n := 1
		for ops[i].Cmd != nil && i+n < len(ops) && ops[i+n].Cmd == ops[i].Cmd {
			n++
		}
		r.observe(r.specs.of(&ops[i]), n, took, false)
		r.observeTx(ops[i].Tx, took)
		i += n
	}
}

// observeTx reports the commands of a transaction.
func (r *reporter) observeTx(tx []fsm.Op, took time.Duration) {
	for i := range tx {
		if tx[i].Cmd != nil {
			r.observe(r.specs.of(&tx[i]), 1, took, false)
		}
	}
}

// countErrors reports each command of a batch with its outcome, and counts the error codes. The
// replies begin at mark. It is called only if they contain an error.
func (r *reporter) countErrors(u *fsm.Unit, mark int, took time.Duration) {
	for i, reply := range u.Replies(mark) {
		op := &u.Ops[i]
		if op.Raw != nil || len(reply) == 0 {
			continue
		}
		if op.Tx != nil && reply[0] == '*' {
			r.countNested(reply, op.Tx, took)
		}
		r.observeReply(r.specs.of(op), reply, took)
	}
}

// countNested does the same for a transaction.
func (r *reporter) countNested(array []byte, tx []fsm.Op, took time.Duration) {
	rest := array[resp.HeadLen(array):]
	for i := range tx {
		n := resp.Len(rest)
		if n <= 0 {
			return
		}
		if tx[i].Cmd != nil {
			r.observeReply(r.specs.of(&tx[i]), rest[:n], took)
		} else if rest[0] == '-' {
			r.counts.countError(errorCode(rest[1:n]))
		}
		rest = rest[n:]
	}
}

// observeReply reports a command with its reply. If a script fails with the error of a command that
// it called, that error has already been counted.
func (r *reporter) observeReply(spec *command.Spec, reply []byte, took time.Duration) {
	failed := reply[0] == '-'
	script := spec != nil && spec.Group == "scripting"
	if failed && !(script && len(r.nestedError) > 0 && bytes.HasPrefix(reply[1:], r.nestedError)) {
		r.counts.countError(errorCode(reply[1:]))
	}
	if failed && !script && rejection(reply) {
		r.observeFailure(spec, false)
		return
	}
	r.observe(spec, 1, took, failed)
}

// rejection reports whether an error reply means that the server's state kept the command from
// running.
func rejection(reply []byte) bool {
	for _, code := range [...]string{"-OOM ", "-NOREPLICAS ", "-MOVED ", "-MISCONF "} {
		if bytes.HasPrefix(reply, []byte(code)) {
			return true
		}
	}
	return false
}

// specIndex finds the command table's entry for a command of the state machine. It is immutable.
type specIndex struct {
	table     *Table
	byCommand map[*fsm.Command]*command.Spec
}

func newSpecIndex(t *Table) specIndex {
	x := specIndex{t, map[*fsm.Command]*command.Spec{}}
	for _, top := range t.All() {
		for _, n := range append([]*Node{top}, Subcommands(top)...) {
			if n.Item.Data != nil {
				x.byCommand[n.Item.Data] = n.Spec
			}
		}
	}
	return x
}

// of returns the spec of an operation. It returns nil for a precomputed reply, and for a
// transaction, whose EXEC the session has already reported.
func (x *specIndex) of(op *fsm.Op) *command.Spec {
	if op.Cmd != nil {
		if spec := x.byCommand[op.Cmd]; spec != nil {
			return spec
		}
		// A variant of a command has the same name (fsm.Command.For, Logged).
		if n := x.table.Find([]byte(op.Cmd.Name)); n != nil {
			return n.Spec
		}
	}
	return nil
}
