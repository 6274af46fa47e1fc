package slots

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// An operator term is a fencing token for programs that manage a server and elect a leader among
// themselves. It keeps a paused former leader from making changes after its successor has taken
// over. Each leader has a higher term than the previous one, and attaches it to its changes. The
// map refuses a change if it has seen a higher term. Raft's terms cannot serve this purpose,
// because they identify the leaders of nodes, not the senders of commands.

// StaleTermError is returned for a change with an outdated operator term.
type StaleTermError struct{ Term, Newest uint64 }

// staleTerm is the code of the reply that a client gets.
const staleTerm = "STALETERM "

// Error implements error.
func (e *StaleTermError) Error() string {
	return fmt.Sprintf(staleTerm+"nothing was changed: this connection has operator term %d, and term %d has begun", e.Term, e.Newest)
}

// StaleTerm extracts the STALETERM reply for a client from err, or returns nil. It matches the
// text, because the error may come from another node.
func StaleTerm(err error) error {
	if err == nil {
		return nil
	}
	at := strings.Index(err.Error(), staleTerm)
	if at < 0 {
		return nil
	}
	text, _, _ := strings.Cut(err.Error()[at:], "\n")
	return errors.New(text)
}

// checkTerm refuses an outdated operator term. A change without a term (0) is always accepted.
func (m *Map) checkTerm(term uint64) error {
	if term > 0 && term < m.OperatorTerm {
		return &StaleTermError{term, m.OperatorTerm}
	}
	return nil
}

// noteTerm records a newer operator term in next, the result of a change to m, and returns it. next
// is nil if the change had no other effect.
func (m *Map) noteTerm(next *Map, term uint64) *Map {
	if term <= m.OperatorTerm {
		return next
	}
	if next == nil {
		next = m.Clone()
	}
	next.OperatorTerm = term
	return next
}

type termKey struct{}

// WithTerm returns a context whose map changes carry the given operator term, or none if it is 0.
func WithTerm(ctx context.Context, term uint64) context.Context {
	if term == TermOf(ctx) {
		return ctx
	}
	return context.WithValue(ctx, termKey{}, term)
}

// TermOf returns the operator term of a context, or 0.
func TermOf(ctx context.Context) uint64 {
	term, _ := ctx.Value(termKey{}).(uint64)
	return term
}
