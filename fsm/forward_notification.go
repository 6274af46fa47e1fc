package fsm

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
)

// A session observes its commands while they run, for example to register reads for CLIENT
// TRACKING, or to show a script's commands in MONITOR. If the commands are forwarded to the shard's
// primary on another node, this file carries those observations back to the session.

// Notification records the calls of a forwarded batch's hooks, which belong to a session on another
// node. Op.Before reports that a tracked read has begun, and Op.Nested reports the commands of a
// script. The records return with the replies, and Unit.Notify replays them. It is safe for
// concurrent use.
//
// A record starts with a u8 kind, the uvarint index of the operation, and the uvarint index within
// its transaction. The rest depends on the kind:
//
//	noteBegun      uvarint Place
//	noteBefore     uvarint Place, uvarint database, bytes command name, arguments (appendArgs)
//	noteAfter      u8 NestedEnd, u8 1 if it failed, bytes error, arguments
//	noteTruncated  nothing; later records were dropped
type Notification struct {
	// Place returns the number of invalidations announced so far, which orders a read among them.
	// The session's node registers the read only when the reply arrives, so it must then replay the
	// invalidations that were announced after the read. Place may be nil.
	Place func() uint64

	mu        sync.Mutex // No replicated state depends on what it guards.
	buf       []byte
	truncated bool
	begun     int64 // The position of the last tracked operation (see hook), or 0.
}

const (
	noteBegun byte = iota
	noteBefore
	noteAfter
	noteTruncated
)

// maxNotification is the size in bytes above which further records are dropped.
const maxNotification = 1 << 20

// maxArg is the length to which arguments are truncated unless Nested.Shown needs them. It exceeds
// that of any command name.
const maxArg = 64

// Take returns and clears the records.
func (t *Notification) Take() []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.buf
	t.buf, t.begun = nil, 0
	return b
}

func (t *Notification) add(kind byte, step, inTx int, rest func([]byte) []byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.truncated {
		return
	}
	if len(t.buf) > knob.Notification.Of(maxNotification) {
		t.truncated, kind, rest = true, noteTruncated, nil
	}
	t.buf = binary.AppendUvarint(binary.AppendUvarint(append(t.buf, kind), uint64(step)), uint64(inTx))
	if rest != nil {
		t.buf = rest(t.buf)
	}
}

// resetOnRetry discards the records if the position begun has not advanced. The batch has then
// restarted, as it does after finding expired keys.
func (t *Notification) resetOnRetry(begun int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if begun <= t.begun {
		t.buf, t.truncated = t.buf[:0], false
	}
	t.begun = begun
}

func (t *Notification) place() uint64 {
	if t.Place == nil {
		return 0
	}
	return t.Place()
}

// hook gives an operation recording hooks in place of those that flags lists.
func (t *Notification) hook(op *Op, flags byte, step, inTx int) {
	if flags&forwardTracked != 0 {
		op.Before = func() {
			at := t.place()
			t.resetOnRetry(int64(step)<<32 + int64(inTx) + 1)
			t.add(noteBegun, step, inTx, func(b []byte) []byte { return binary.AppendUvarint(b, at) })
		}
	}
	if flags&forwardNested == 0 {
		return
	}
	limit := maxArg
	if flags&forwardShown != 0 {
		limit = knob.Notification.Of(maxNotification)
	}
	op.Nested = &Nested{
		Shown: flags&forwardShown != 0,
		Before: func(cmd *Command, args [][]byte, db int) {
			at := t.place()
			if flags&forwardShown == 0 {
				args = nil
			}
			t.add(noteBefore, step, inTx, func(b []byte) []byte {
				b = binary.AppendUvarint(binary.AppendUvarint(b, at), uint64(db))
				return appendArgs(wire.AppendBytes(b, nameOf(cmd)), args, limit)
			})
		},
		After: func(args [][]byte, end NestedEnd, failure []byte) {
			t.add(noteAfter, step, inTx, func(b []byte) []byte {
				b = wire.AppendBytes(append(b, byte(end), bitIf(failure != nil, 1)), failure)
				return appendArgs(b, args[:min(len(args), 3)], maxArg)
			})
		},
	}
}

func appendArgs(dst []byte, args [][]byte, limit int) []byte {
	dst = binary.AppendUvarint(dst, uint64(len(args)))
	for _, a := range args {
		dst = wire.AppendBytes(dst, a[:min(len(a), limit)])
	}
	return dst
}

// Notify replays the result of Notification.Take into the batch's hooks. Before each hook that may
// track a read, it calls at with the recorded Place. It calls cut if records were dropped.
func (u *Unit) Notify(notes []byte, at func(place uint64), cut func()) error {
	r := forwardReader{Reader: wire.Reader{Rest: notes}}
	for len(r.Rest) > 0 && !r.Bad {
		kind, step, inTx := r.Byte(), r.Number(), r.Number()
		if step >= uint64(len(u.Ops)) {
			r.Fail()
			break
		}
		op := &u.Ops[step]
		if op.Tx != nil {
			if inTx >= uint64(len(op.Tx)) {
				r.Fail()
				break
			}
			op = &op.Tx[inTx]
		}
		switch kind {
		case noteBegun:
			if at(r.Number()); op.Before != nil && !r.Bad {
				op.Before()
			}
		case noteBefore:
			place, db := r.Number(), int(r.Number()&(1<<31-1))
			cmd := CommandOf(string(r.Bytes()))
			args := r.args()
			if cmd == nil {
				r.Fail()
			}
			if op.Nested != nil && !r.Bad {
				at(place)
				op.Nested.Before(cmd, args, db)
			}
		case noteAfter:
			end, failed := NestedEnd(r.Byte()), r.Byte() != 0
			failure := r.Bytes()
			if !failed {
				failure = nil
			}
			if args := r.args(); op.Nested != nil && !r.Bad {
				op.Nested.After(args, end, failure)
			}
		case noteTruncated:
			cut()
		default:
			r.Fail()
		}
	}
	if r.Bad {
		return fmt.Errorf("%w: what its scripts did", ErrForward)
	}
	return nil
}

func (r *forwardReader) args() [][]byte {
	args := make([][]byte, r.Count())
	for i := range args {
		args[i] = r.Bytes()
	}
	return args
}

// CommandNamed returns the command that arguments name, or nil.
func CommandNamed(args [][]byte) *Command { return lookupCommand(args) }
