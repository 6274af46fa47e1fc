package pipeline

import (
	"errors"
	"slices"

	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/internal/wire"
)

// This file completes a search query on the client's node. A plan is the query's list of steps.
// Each shard has run it up to the first sort, limit or GROUPBY, and sends a part: its count of
// rows, and its best rows or the states of its groups. For FT.HYBRID, a part has a text ranking and
// a vector ranking, which are merged separately and then fused into one.

// ErrMalformed means that a shard's part does not fit the plan.
var ErrMalformed = errors.New("a shard has sent a malformed result")

// A Result is the outcome of a plan.
type Result struct {
	Total int64 // The number of rows before the last LIMIT.
	Rows  []*Row
}

// A Merger combines the shards' parts, and completes a plan.
type Merger struct {
	Result
	plan   *Plan
	m      *meter.Meter
	groups *groups // Nil if the shards send documents.

	rankings []*Merger // For a Fusion.
}

// NewMerger returns an empty merger.
func NewMerger(p *Plan, m *meter.Meter) *Merger {
	merger := &Merger{plan: p, m: m}
	if _, partial, _ := p.split(); partial.Group != nil {
		merger.groups = newGroups(partial.Group, m)
	}
	if p.Fusion != nil {
		for _, r := range p.Fusion.Rankings {
			merger.rankings = append(merger.rankings, NewMerger(&Plan{Columns: p.Columns, Steps: r.Steps}, m))
		}
	}
	return merger
}

// Add adds the result of Part.Append.
func (g *Merger) Add(part []byte) {
	r := &wire.Reader{Rest: part}
	if g.rankings != nil {
		g.rankings[0].Add(r.Bytes())
		g.rankings[1].Add(r.Rest)
		return
	}
	for g.Total += int64(r.Number()); len(r.Rest) > 0 && g.m.Work(len(g.plan.Columns)+1); {
		if g.groups != nil {
			g.groups.merge(r)
			continue
		}
		row := &Row{Key: string(r.Bytes()), Values: expr.ReadValue(r).Items}
		if g.m.Keep(row.size()); len(row.Values) != len(g.plan.Columns) {
			r.Fail()
		}
		g.Rows = append(g.Rows, row)
	}
	if r.Bad {
		g.m.Fail(ErrMalformed)
	}
}

// Finish runs the remaining steps.
func (g *Merger) Finish() (Result, error) {
	_, partial, rest := g.plan.split()
	if g.rankings != nil {
		g.setRows(g.fuse(g.plan.Fusion))
	}
	switch {
	case g.m.Err() != nil:
	case g.groups != nil:
		g.setRows(g.groups.rows(len(g.plan.Columns)))
	default:
		g.arrange(partial.Arrange)
	}
	for _, step := range rest {
		if g.m.Work(len(g.Rows)) {
			g.run(step)
		}
	}
	return g.Result, g.m.Err()
}

func (g *Merger) setRows(rows []*Row) { g.Result = Result{int64(len(rows)), rows} }

func (g *Merger) run(step Step) {
	for i, row := range g.Rows {
		row.rank = i
	}
	switch {
	case step.Arrange != nil:
		g.arrange(step.Arrange)
	case step.Group != nil:
		groups := newGroups(step.Group, g.m)
		for _, row := range g.Rows {
			if g.m.Work(1) {
				groups.add(row)
			}
		}
		g.setRows(groups.rows(len(g.plan.Columns)))
	case step.Filter != nil:
		g.setRows(slices.DeleteFunc(g.Rows, func(row *Row) bool { return g.m.Err() != nil || !step.passes(g.m, row) }))
	default:
		for _, row := range g.Rows {
			if !step.passes(g.m, row) || !g.m.Keep(row.Values[step.Into].Size()) {
				return
			}
		}
	}
}

func (g *Merger) arrange(a *Arrange) {
	slices.SortFunc(g.Rows, a.compare)
	if g.Rows = g.Rows[min(a.Offset, len(g.Rows)):min(a.Offset+a.Count, len(g.Rows))]; a.Selects {
		g.setRows(g.Rows)
	}
}
