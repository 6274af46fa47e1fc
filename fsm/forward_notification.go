package fsm

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
)

// Notification has what the hooks of a unit get while another node runs it: that steps whose session notes what it reads
// have begun, and what the scripts of others have done. It travels back with the replies, and Unit.Notify calls the hooks
// with it. Safe for concurrent use.
//
//	u8 kind, uvarint step, uvarint step of the transaction, then for
//	begun:  uvarint Place
//	before: uvarint Place, uvarint database, bytes name of the command, uvarint arguments and their bytes
//	after:  u8 end, u8 whether there is an error, bytes error, uvarint arguments and their bytes
//	cut:    nothing; there was more than is kept
type Notification struct {
	// Place returns how many changes were announced by now: see Unit.Notify. It may be nil.
	Place func() uint64

	mu    sync.Mutex // nothing in the replicated state depends on what it guards
	buf   []byte
	cut   bool
	begun int64 // position of the last step that has begun: see hook; 0: none has
}

const (
	noteBegun byte = iota
	noteBefore
	noteAfter
	noteCut
)

// maxNotification is how many bytes are kept of what a unit's scripts do.
const maxNotification = 1 << 20

// maxArg is how many bytes of an argument are kept if nobody wants to see it whole: names of commands are shorter.
const maxArg = 64

// Take returns what was noted since the last call.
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
	if t.cut {
		return
	}
	if len(t.buf) > knob.Notification.Of(maxNotification) {
		t.cut, kind, rest = true, noteCut, nil
	}
	t.buf = binary.AppendUvarint(binary.AppendUvarint(append(t.buf, kind), uint64(step)), uint64(inTx))
	if rest != nil {
		t.buf = rest(t.buf)
	}
}

// again forgets what an attempt has noted if the unit begins anew, as it does when it has met expired keys.
func (t *Notification) again(begun int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if begun <= t.begun {
		t.buf, t.cut = t.buf[:0], false
	}
	t.begun = begun
}

func (t *Notification) place() uint64 {
	if t.Place == nil {
		return 0
	}
	return t.Place()
}

// hook has a step note what its session's hooks want to know.
func (t *Notification) hook(op *Op, flags byte, step, inTx int) {
	if flags&forwardTracked != 0 {
		op.Before = func() {
			at := t.place()
			t.again(int64(step)<<32 + int64(inTx) + 1)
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

// Notify calls the unit's hooks with what Notification.Take has returned on another node. at is called before each that
// may note what was read, with the Place where that ran; cut, if some of it is missing.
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
		case noteCut:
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
