package transport

import (
	"time"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm"
)

// SlowCommand is a command that took long.
type SlowCommand struct {
	Spec *command.Spec
	Args [][]byte // valid during the call
	Took time.Duration
	Addr string // of the client, as CLIENT LIST prints it
	Name string // of the connection, "" for none
	// Operator is set for an operator's command, which must not appear in logs that clients read.
	Operator bool
}

// SlowObserver is called for slow commands. Safe for concurrent use.
type SlowObserver interface {
	// Wants is asked after every batch of commands and must be quick.
	Wants(took time.Duration) bool
	// Slow records a command for which Wants returned true. As in Redis, the duration covers only
	// its execution, not the client's whole wait.
	Slow(c SlowCommand)
}

// reportUnit reports the batch's commands that were slow.
func (s *Session) reportUnit() {
	s.srv.reportSlow(&s.batch.unit, SlowCommand{Addr: s.addr, Name: s.name, Operator: s.auth.operator})
}

// ReportForwarded reports the slow commands of a batch that another node has forwarded. Only this
// node knows their duration, and only the other knows the client, so they carry that node's
// address.
func (s *Server) ReportForwarded(u *fsm.Unit, node string) { s.reportSlow(u, SlowCommand{Addr: node}) }

// reportSlow reports a batch's slow commands, with the client fields from of. The commands of a
// transaction share its duration.
func (s *Server) reportSlow(u *fsm.Unit, of SlowCommand) {
	o := s.opts.Slow
	if o == nil {
		return
	}
	longest := int64(0)
	for i := range u.Ops {
		longest = max(longest, u.Ops[i].Took())
		if u.Ops[i].Transfer != nil {
			s.reportTransfer(&u.Ops[i], of)
		}
	}
	if !o.Wants(time.Duration(longest)) {
		return
	}
	report := func(op *fsm.Op) {
		if of.Spec, of.Args = s.specs.of(op), op.Args; of.Spec != nil { // nil for internal operations
			o.Slow(of)
		}
	}
	for i := range u.Ops {
		op := &u.Ops[i]
		if of.Took = time.Duration(op.Took()); !o.Wants(of.Took) {
			continue
		}
		report(op)
		for j := range op.Tx {
			report(&op.Tx[j])
		}
	}
}

// transferSpec is the pseudo-command under which a transfer between shards is reported.
var transferSpec = &command.Spec{Name: "TRANSFER"}

// reportTransfer adds an entry that names the large keys which an operation has copied.
func (s *Server) reportTransfer(op *fsm.Op, of SlowCommand) {
	name := []byte("EXEC")
	if op.Cmd != nil {
		name = op.Args[0]
	}
	of.Spec, of.Args = transferSpec, append([][]byte{name}, op.Transfer.Words...)
	if of.Took = time.Duration(op.Transfer.Micros) * time.Microsecond; s.opts.Slow.Wants(of.Took) {
		s.opts.Slow.Slow(of)
	}
}

// timed runs a connection command and reports it if it was slow. Blocked time does not count.
func (s *Session) timed(spec *command.Spec, args [][]byte, run func()) {
	o := s.srv.opts.Slow
	if o == nil {
		run()
		return
	}
	start, waited := time.Now(), s.waitTime
	run()
	if took := time.Since(start) - (s.waitTime - waited); o.Wants(took) {
		o.Slow(SlowCommand{spec, args, took, s.addr, s.name, s.auth.operator})
	}
}
