package transport

import (
	"context"
	"math"
	"strings"
	"time"

	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots"
)

// OperatorTerms remembers the terms of who operates the server by programs: slots.StaleTermError says what for.
type OperatorTerms interface {
	// Confirm takes note of the term of ctx. With an error nothing was changed.
	Confirm(ctx context.Context) error
	// Newest returns the highest term that is known, 0 if there is none.
	Newest(ctx context.Context) uint64
}

// Context returns the context in which the session's commands change the server: it has the operator's term,
// and ends when the server can't wait for them any longer.
func (s *Session) Context() context.Context {
	return slots.WithTerm(s.srv.changes, s.operatorTerm)
}

// MaySetConfig reports whether the session's user may run CONFIG SET.
func (s *Session) MaySetConfig() bool {
	args := [][]byte{[]byte("CONFIG"), []byte("SET"), nil, nil}
	spec := s.srv.users.Commands.Find(args)
	return spec != nil && s.User().Rules().Check(spec, args, s.db).Reason == security.Allowed
}

// termWithin is how long the control group may take to note a term, which may need an election first.
const termWithin = 8 * time.Second

// clientOperatorTerm implements CLIENT OPERATOR-TERM [term]. Who has said a term keeps it until he says another, or RESET.
func clientOperatorTerm(s *Session, args [][]byte) {
	terms := s.srv.opts.OperatorTerms
	switch {
	case !s.MaySetConfig():
		s.Error("NOPERM only users who may run CONFIG SET can have an operator term")
	case terms == nil:
		s.Error("ERR this server does not store an operator term")
	case len(args) == 2:
		s.Int(int64(min(terms.Newest(s.Context()), math.MaxInt64)))
	case len(args) > 3:
		s.Error("ERR wrong number of arguments for 'client|operator-term' command")
	default:
		term, ok := parseLength(args[2])
		if !ok || term < 1 {
			s.Error("ERR an operator term must be a positive integer")
			return
		}
		ctx, cancel := context.WithTimeout(slots.WithTerm(s.srv.changes, uint64(term)), termWithin)
		defer cancel()
		if err := terms.Confirm(ctx); err != nil {
			s.Error(termProblem(err))
			return
		}
		s.operatorTerm = uint64(term)
		s.OK()
	}
}

// termProblem returns the reply for an error of OperatorTerms. Some begin with their code.
func termProblem(err error) string {
	if stale := slots.StaleTerm(err); stale != nil {
		return stale.Error()
	}
	if text := err.Error(); strings.HasPrefix(text, "CLUSTERDOWN ") {
		return text
	}
	return "ERR " + err.Error()
}
