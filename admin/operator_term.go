package admin

import (
	"context"

	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/transport"
)

// confirmTerm checks with the control group that the session's operator term, if any, is current.
// The term is a fencing token (CLIENT OPERATOR-TERM) that stops a superseded operator program.
//
// Changes that the session proposes itself carry the term. This check covers the rest: node-local
// changes, and work that other nodes do on the session's behalf.
func (a *Admin) confirmTerm(s *transport.Session) error {
	if slots.TermOf(s.Context()) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.Context(), changeLimit)
	defer cancel()
	return a.Node.OperatorTerms.Confirm(ctx)
}

// inTerm wraps a handler so that it fails if the session's operator term has been superseded.
func (a *Admin) inTerm(run func(*transport.Session, [][]byte)) func(*transport.Session, [][]byte) {
	return func(s *transport.Session, args [][]byte) {
		if err := a.confirmTerm(s); err != nil {
			userError(s, err)
			return
		}
		run(s, args)
	}
}
