package cluster

import (
	"context"
	"sync"

	"github.com/quorate/quorate/manager/state"
)

// Preconditions implement the REST API's If-Match header, which keeps a client from overwriting a
// change that was made after it read a resource.
//
// A precondition travels in the request's context and is checked by Change, on the very state that
// the commit replaces. The alternative, a parameter of every function that edits the state, would
// leave each new feature unprotected until its author remembered it.

// precondition makes the changes of one request depend on the version of a resource. Safe for
// concurrent use.
type precondition struct {
	version func(*state.State) string

	mu       sync.Mutex
	expected string // guarded by mu
	partial  bool   // a change of the request is already stored; guarded by mu
}

type preconditionKey struct{}

// WithPrecondition returns a context in which Change fails with ErrStale unless version returns
// expected. A request may make several changes: each then expects what the previous one stored.
func WithPrecondition(ctx context.Context, expected string, version func(*state.State) string) context.Context {
	return context.WithValue(ctx, preconditionKey{}, &precondition{version: version, expected: expected})
}

// ErrStale is returned if a resource is no longer in the version that the request expects.
var ErrStale = &state.Problem{Code: "precondition_failed",
	Text: "the resource has changed since you read it, so nothing was saved: read it again and repeat your change"}

// errStaleMidway is ErrStale for a request that has already stored some of its fields.
var errStaleMidway = &state.Problem{Code: ErrStale.Code,
	Text: "the resource changed during the request, so only some fields were saved: read it again and repeat your change"}

// preconditionOf returns the precondition of ctx, or nil. All methods accept nil.
func preconditionOf(ctx context.Context) *precondition {
	p, _ := ctx.Value(preconditionKey{}).(*precondition)
	return p
}

// check returns an error unless s has the expected version.
func (p *precondition) check(s *state.State) error {
	if p == nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.version(s) == p.expected:
		return nil
	case p.partial:
		return errStaleMidway
	}
	return ErrStale
}

// advance records that the request itself has stored s.
func (p *precondition) advance(s *state.State) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expected, p.partial = p.version(s), true
}
