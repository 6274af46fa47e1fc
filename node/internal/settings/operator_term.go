package settings

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// This file implements the storage for CLIENT OPERATOR-TERM. A management program, such as "quorate
// manager", declares the term of its own leadership, which is not a Raft term of this server. The
// server rejects changes with a lower term, so a deposed manager cannot undo its successor's work.

// OperatorTerms stores the fencing terms of programs that operate this server in the control group.
// See slots.StaleTermError.
type OperatorTerms struct {
	n        core.MapWriter
	settings operatorTermsSettings
}

// The methods of other parts that OperatorTerms calls.
type (
	operatorTermsSettings interface {
		NewestSettings(ctx context.Context) bool
	}
)

// NewOperatorTerms returns the OperatorTerms of a node.
func NewOperatorTerms(n core.MapWriter, settings operatorTermsSettings) OperatorTerms {
	return OperatorTerms{n: n, settings: settings}
}

// errNoTerms is returned by a standalone node. It has no control group, and a cluster that it joins
// has its own terms.
var errNoTerms = errors.New("a single server cannot store an operator term: start it with its own address in " +
	"quorate-initial-nodes to make it the first node of a multi-node server")

// errTermUnknown is returned if no majority responds.
var errTermUnknown = errors.New("CLUSTERDOWN nothing was changed: a majority of the control group is unreachable")

// levelTakes limits the wait for a new server's feature level to rise.
const levelTakes = 3 * time.Second

// Confirm commits the operator term in ctx. After it returns nil, changes with a lower term are
// rejected.
func (t OperatorTerms) Confirm(ctx context.Context) error {
	switch {
	case slots.TermOf(ctx) == 0:
		return nil
	case !t.n.Clustered():
		return errNoTerms
	}
	// The level of new nodes rises when they have heard from each other.
	hears, cancel := context.WithTimeout(ctx, levelTakes)
	core.Poll(hears, func() bool { return t.n.Map().Level.Has(rules.OperatorTerm) })
	cancel()
	if t.n.Map().Cluster == "" {
		return errTermUnknown // Without a slot map, the feature level is unknown.
	}
	err := t.n.ProposeRetry(ctx, slots.Change{})
	if err != nil && (core.MatchesAny(err, core.NoLeaderErrors...) || core.MatchesAny(err, core.UncertainErrors...)) {
		return errTermUnknown
	}
	return err
}

// Newest returns the highest term that the control group knows, 0 if there is none.
func (t OperatorTerms) Newest(ctx context.Context) uint64 {
	t.settings.NewestSettings(ctx)
	return t.n.Map().OperatorTerm
}
