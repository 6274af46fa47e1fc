package queries

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/internal/wire"
)

// This file implements the commands that read a search index, such as FT.SEARCH, at the client's
// node. Each asks all shards and merges their partial results. If scores depend on statistics of
// the whole index, an earlier round adds those up. Queries.do makes another attempt after a
// transient failure, for example if slots have migrated or the index definition has changed.

// A Result is the outcome of a query.
type Result struct {
	*request.Request
	pipeline.Result

	// Recheck, if set, is called before each use of the result's cursor, from any goroutine. It
	// reports whether the user still exists, and may still read the keys with the given prefixes.
	Recheck func(prefixes []string) (exists, allowed bool)

	prefixes []string // Of the index that has answered.
}

// Query runs a command of the kind Search, Aggregate or Hybrid. args follow the name of the index.
func (q *Queries) Query(ctx context.Context, t Target, kind Kind, args []string, settings request.Settings) (*Result, error) {
	r := &Result{}
	return r, q.do(ctx, &job{
		Target: t, question: question{kind: kind, args: args, settings: settings}, run: r.collect,
		prepare: func(a *attempt) (timeoutMs int, err error) {
			r.prefixes = a.Schema.Prefixes
			r.Request, err = a.parse(a.Schema)
			return r.TimeoutMs, err
		},
	})
}

// collect makes one attempt at the query: it sums up the shards' statistics if scores need them,
// sends the query with that sum, and merges the shards' results into r.
func (r *Result) collect(ctx context.Context, a *attempt) error {
	if a.wantsStatistics = len(a.shards) > 1 && r.NeedsStatistics(); a.wantsStatistics {
		parts, err := a.ask(ctx)
		if err != nil {
			return err
		}
		var sum search.Statistics
		for _, part := range parts {
			sum.Add(part)
		}
		a.wantsStatistics, a.statistics = false, sum.Append(nil)
	}
	parts, err := a.ask(ctx)
	if err != nil {
		return err
	}
	var memory reservation
	defer memory.release()
	merger := pipeline.NewMerger(&r.Plan, &meter.Meter{Reserve: memory.add, Pause: func() error {
		if err := ctx.Err(); err != nil {
			return transient{err}
		}
		return nil
	}})
	for i := range parts {
		merger.Add(parts[i])
		parts[i] = nil
	}
	a.Uses[r.Dialect-1].Add(1) // The index counts its queries by DIALECT.
	r.Result, err = merger.Finish()
	return err
}

// gather asks all shards a question that needs no parsing.
func (q *Queries) gather(ctx context.Context, t Target, asked question) (x *Index, parts [][]byte, err error) {
	err = q.do(ctx, &job{Target: t, question: asked, run: func(ctx context.Context, a *attempt) (err error) {
		x = a.Index
		parts, err = a.ask(ctx)
		return err
	}})
	if err != nil {
		return nil, nil, err
	}
	return x, parts, nil
}

// ownSettings apply to the commands that search-timeout does not limit.
var ownSettings = request.Settings{TimeoutMs: 5000}

// Info implements FT.INFO.
func (q *Queries) Info(ctx context.Context, t Target) (_ *Index, sum search.Info, _ error) {
	x, parts, err := q.gather(ctx, t, question{kind: info, settings: ownSettings})
	for _, part := range parts {
		var one search.Info
		if json.Unmarshal(part, &one) != nil {
			err = errMalformed
		}
		sum.Add(one)
	}
	return x, sum, err
}

// TagValues implements FT.TAGVALS.
func (q *Queries) TagValues(ctx context.Context, t Target, field string, settings request.Settings) (tags []string, _ error) {
	_, parts, err := q.gather(ctx, t, question{kind: tagValues, args: []string{field}, settings: settings})
	for _, part := range parts {
		tags = append(tags, (&wire.Reader{Rest: part}).Strings()...)
	}
	slices.Sort(tags)
	return slices.Compact(tags), err
}
