package fsm

import (
	"bytes"

	"github.com/quorate/quorate/fsm/script"
)

// Nested is what hears of the commands of a script: called like Op.Before, and of
// an attempt only once it counts (see script_try.go).
type Nested struct {
	// Shown says that Before wants to see the arguments, Remembers that it notes what is read. They matter where another
	// node runs the script.
	Shown, Remembers bool
	// Before is called before a data command runs, with its arguments if they are Shown.
	Before func(cmd *Command, args [][]byte, db int)
	// After is called after a command that failed and after any that is no data
	// command, with its error reply without "-"; nil: it was none.
	After func(args [][]byte, end NestedEnd, failure []byte)
}

// NestedEnd is how a command of a script ended.
type NestedEnd uint8

const (
	NestedRefused NestedEnd = iota // it didn't run
	NestedRan                      // Before has announced it
	NestedOther                    // it ran, and Before hasn't announced it: it is no data command
)

// Call implements script.Host.
func (h *scriptHost) Call(args [][]byte, proto int, room int64) (reply []byte, refused string) {
	other, hadWritten := h.cmd == nil, h.wrote
	h.left = room
	if h.sawAccess {
		reply, refused = h.dispatchAfterAccess(args, proto)
	} else {
		reply, refused = h.dispatch(args, proto)
	}
	if h.reply.Full {
		h.reply.Full, h.reply.Discard = false, false
		return nil, script.TooLong
	}
	if hadWritten {
		reply, refused = h.afterWrites(reply, refused)
	}
	if h.read.nested == nil || refused == script.Abandon {
		return reply, refused
	}
	failed := len(reply) > 0 && reply[0] == '-'
	switch {
	case refused != "":
		text := "ERR " + refused
		if refused[0] == '-' {
			text = refused[1:]
		}
		h.after(args, NestedRefused, []byte(text))
	case other && failed:
		h.after(args, NestedOther, errorText(reply))
	case other:
		h.after(args, NestedOther, nil)
	case failed:
		h.after(args, NestedRan, errorText(reply))
	}
	return reply, refused
}

// errorText returns the text of an error reply.
func errorText(reply []byte) []byte {
	end := bytes.IndexByte(reply, '\r')
	return reply[1:max(end, 1)]
}

// announce says that a data command is about to run.
func (h *scriptHost) announce(args [][]byte) {
	n, a := h.read.nested, h.read.holder()
	switch {
	case n == nil:
	case a == nil:
		n.Before(h.cmd, args, h.db)
	default:
		cmd, db := h.cmd, h.db
		if !n.Shown {
			args = nil
		}
		copied, size := cloneArgs(args)
		a.hold(size, func() { n.Before(cmd, copied, db) })
	}
}

func (h *scriptHost) after(args [][]byte, end NestedEnd, failure []byte) {
	n, a := h.read.nested, h.read.holder()
	if a == nil {
		n.After(args, end, failure)
		return
	}
	copied, size := cloneArgs(args)
	failure = bytes.Clone(failure)
	a.hold(size+len(failure), func() { n.After(copied, end, failure) })
}

// cloneArgs copies arguments and says how many bytes the copy takes.
func cloneArgs(args [][]byte) (copied [][]byte, size int) {
	copied = make([][]byte, len(args))
	for i, arg := range args {
		copied[i] = bytes.Clone(arg)
		size += len(arg) + 24
	}
	return copied, size
}
