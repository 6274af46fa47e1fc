package transport

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// This file finds the commands that COMMANDLOG lists for their large requests or replies.

// LargeCommand is a command whose request or reply was large.
type LargeCommand struct {
	Spec    *command.Spec
	Args    [][]byte // valid during the call
	Request int64    // bytes of the arguments
	Reply   int64    // bytes
	Addr    string   // of the client, as CLIENT LIST prints it
	Name    string   // of the connection, "" for none
}

// SizeObserver is called for large commands of clients. Safe for concurrent use.
type SizeObserver interface {
	// Limits returns the sizes in bytes from which a request or reply is large. It is called after
	// every batch and must return quickly.
	Limits() (request, reply int64)
	// Large records a command that has reached either limit.
	Large(c LargeCommand)
}

// sizeOf returns the bytes of a command's arguments.
func sizeOf(args [][]byte) (n int64) {
	for _, a := range args {
		n += int64(len(a))
	}
	return n
}

// reportSizes reports the large commands of the batch, whose replies begin at mark.
func (s *Session) reportSizes(mark int) {
	o, u, size := s.srv.opts.Sizes, &s.batch.unit, len(s.out.Buf)-mark
	if o == nil {
		return
	}
	if n := len(s.out.attached.value); n > 0 {
		op := &u.Ops[0]
		s.reportSize(s.srv.specs.of(op), op.Args, int64(size+n))
		return
	}
	request, reply := o.Limits()
	if int64(s.batch.bytes) < request && int64(size) < reply {
		return
	}
	for i, reply := range u.Replies(mark) {
		s.reportLarge(&u.Ops[i], reply)
	}
}

// reportLarge reports an operation if it is large. Its reply is empty if replies are off. The
// commands of a transaction count individually.
func (s *Session) reportLarge(op *fsm.Op, reply []byte) {
	switch {
	case op.Cmd != nil:
		s.reportSize(s.srv.specs.of(op), op.Args, int64(len(reply)))
	case op.Tx != nil && len(reply) > 0 && reply[0] == '*':
		rest := reply[resp.HeadLen(reply):]
		for i := range op.Tx {
			n := resp.Len(rest)
			s.reportLarge(&op.Tx[i], rest[:n])
			rest = rest[n:]
		}
	}
}

// reportSize reports a command if it is large.
func (s *Session) reportSize(spec *command.Spec, args [][]byte, reply int64) {
	o := s.srv.opts.Sizes
	if o == nil || spec == nil || s.auth.operator {
		return
	}
	atRequest, atReply := o.Limits()
	if request := sizeOf(args); request >= atRequest || reply >= atReply {
		o.Large(LargeCommand{spec, args, request, reply, s.addr, s.name})
	}
}

// sized runs a connection command and reports it if it is large.
func (s *Session) sized(spec *command.Spec, args [][]byte, run func()) {
	w := s.Writer
	before := len(w.Buf)
	run()
	s.reportSize(spec, args, int64(max(0, len(w.Buf)-before)))
}
