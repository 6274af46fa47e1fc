package transport

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/resp"
)

// This file finds the commands that COMMANDLOG lists for their large requests or replies. Data
// commands run in batches whose replies share one buffer, so the size of each reply is found by
// parsing that buffer.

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

// reportSizes reports the batch's large commands. It parses the replies only if the batch as a
// whole reaches a limit.
func (s *Session) reportSizes(replies []byte) {
	o := s.srv.opts.Sizes
	if o == nil {
		return
	}
	if n := len(s.out.attached.value); n > 0 {
		op := &s.batch.unit.Ops[0]
		s.reportSize(s.srv.specs.of(op), op.Args, int64(len(replies)+n))
		return
	}
	request, reply := o.Limits()
	if int64(s.batch.bytes) < request && int64(len(replies)) < reply {
		return
	}
	s.reportLarge(s.batch.unit.Ops, replies)
}

// reportLarge reports the large commands among ops, given their concatenated replies. The commands
// of a transaction count individually.
func (s *Session) reportLarge(ops []fsm.Op, replies []byte) {
	for i := range ops {
		op, n := &ops[i], resp.Len(replies) // 0 if replies are off
		one := replies[:n]
		replies = replies[n:]
		switch {
		case op.Tx != nil && n > 0 && one[0] == '*':
			s.reportLarge(op.Tx, one[resp.HeadLen(one):])
		case op.Cmd != nil:
			s.reportSize(s.srv.specs.of(op), op.Args, int64(n))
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
