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
	// Operator: it came from an operator's connection, and is nothing for a log that clients read.
	Operator bool
}

// SlowObserver is called for slow commands. Safe for concurrent use.
type SlowObserver interface {
	// Wants is asked after every unit of commands and must be quick.
	Wants(took time.Duration) bool
	// Slow notes a command for which Wants said yes. What it took is its
	// execution, as in Redis, not what its client waited for.
	Slow(c SlowCommand)
}

// reportUnit reports the unit's commands that were slow.
func (s *Session) reportUnit() {
	s.srv.reportSlow(&s.batch.unit, SlowCommand{Addr: s.addr, Name: s.name, Operator: s.auth.operator})
}

// ReportForwarded reports the slow commands of a unit that another node's client has sent. Only the node that has run them knows how long that took, and only
// the other one who the client is: so they have the other node's address.
func (s *Server) ReportForwarded(u *fsm.Unit, node string) { s.reportSlow(u, SlowCommand{Addr: node}) }

// reportSlow reports the commands of a unit that were slow, with what is known of their client. Those of a transaction share its time.
func (s *Server) reportSlow(u *fsm.Unit, of SlowCommand) {
	o := s.opts.Slow
	if o == nil {
		return
	}
	longest := int64(0)
	for i := range u.Ops {
		longest = max(longest, u.Ops[i].Took())
	}
	if !o.Wants(time.Duration(longest)) {
		return
	}
	report := func(op *fsm.Op) {
		if of.Spec, of.Args = s.specs.of(op), op.Args; of.Spec != nil { // else it is a step of the server's own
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

// timed runs a command of the session and reports it if it was slow.
func (s *Session) timed(spec *command.Spec, args [][]byte, run func()) {
	o := s.srv.opts.Slow
	if o == nil {
		run()
		return
	}
	start := time.Now()
	run()
	if took := time.Since(start); o.Wants(took) {
		o.Slow(SlowCommand{spec, args, took, s.addr, s.name, s.auth.operator})
	}
}
