package settings

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots"
)

// OperatorTerms has the control group remember the terms of those who operate this server by programs: see slots.StaleTermError.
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

// errNoTerms: a node that is alone has no control group, and whoever takes it in brings one with other terms.
var errNoTerms = errors.New("a single server cannot store an operator term: start it with its own address in " +
	"quorate-initial-nodes to make it the first node of a multi-node server")

// errTermUnknown is what follows from a majority that doesn't answer.
var errTermUnknown = errors.New("CLUSTERDOWN nothing was changed: a majority of the control group is unreachable")

// levelTakes is how long is waited for the feature level of a server that has just begun.
const levelTakes = 3 * time.Second

// Confirm has the control group take note of the term that ctx has. Once it returns nil nothing is changed any more by a lower one.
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
