package transport

import (
	"context"
	"math"
	"strings"
	"time"

	"github.com/quorate/quorate/security"
	"github.com/quorate/quorate/slots"
)

// OperatorTerms stores the highest operator term. The term is a fencing token: it lets the server
// reject changes from a management program that has lost its leadership. See slots.StaleTermError.
type OperatorTerms interface {
	// Confirm records the term that ctx carries. If it fails, the session does not adopt the term.
	Confirm(ctx context.Context) error
	// Newest returns the highest term that is known, 0 if there is none.
	Newest(ctx context.Context) uint64
}

// Context returns the context for the session's administrative changes. It carries the operator
// term, and is canceled when shutdown stops waiting for them.
func (s *Session) Context() context.Context {
	return slots.WithTerm(s.srv.changes, s.operatorTerm)
}

// MaySetConfig reports whether the session's user may run CONFIG SET.
func (s *Session) MaySetConfig() bool {
	args := [][]byte{[]byte("CONFIG"), []byte("SET"), nil, nil}
	spec := s.srv.users.Commands.Find(args)
	return spec != nil && s.User().Rules().Check(spec, args, s.db).Reason == security.Allowed
}

// termTimeout is how long the control group may take to record a term, including an election.
const termTimeout = 8 * time.Second

// clientOperatorTerm implements CLIENT OPERATOR-TERM [term]. A session keeps its term until it sets
// another or sends RESET. Without an argument, the command returns the highest known term.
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
		ctx, cancel := context.WithTimeout(slots.WithTerm(s.srv.changes, uint64(term)), termTimeout)
		defer cancel()
		if err := terms.Confirm(ctx); err != nil {
			s.Error(termProblem(err))
			return
		}
		s.operatorTerm = uint64(term)
		s.OK()
	}
}

// termProblem returns the reply for an error of OperatorTerms. It adds ERR unless the error already
// has a code.
func termProblem(err error) string {
	if stale := slots.StaleTerm(err); stale != nil {
		return stale.Error()
	}
	if text := err.Error(); strings.HasPrefix(text, "CLUSTERDOWN ") {
		return text
	}
	return "ERR " + err.Error()
}
