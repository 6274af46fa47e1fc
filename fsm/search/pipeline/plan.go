// Package pipeline turns the matches of a query into the rows of its reply.
//
// FT.SEARCH and FT.AGGREGATE both become a [Plan]. Each shard runs its steps up to the first one that
// needs all rows, and does that one partially: it keeps its best rows, or the states of its groups
// ([Collector]). The client's node merges these parts, and runs the remaining steps ([Merger]).
// Sending all matches to that node would be simpler, but a count by category would then transfer the
// whole index. A server with one shard takes the same path, so that there is only one to test.
package pipeline

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/fsm/search/query"
	"github.com/quorate/quorate/fsm/search/schema"
)

// Source is where the values of a column come from.
type Source uint8

// These are the sources.
const (
	Computed Source = iota // A step.
	Key                    // The name of the document's key.
	Score                  // The document's relevance.
	Distance               // Column.Vector.
	Stored                 // Column.Location, as the document has it.
	SortKey                // Column.Field, normalized for sorting.
	Document               // A list of the names and values of the whole document.

	// A Fusion sets these. The first two are in the order of its rankings.
	TextScore
	VectorScore
	FusedScore
)

// IsScore reports whether the values say how well a document matches.
func (s Source) IsScore() bool { return s == Score || s == Distance || s >= TextScore }

// A Column is one position in all rows.
type Column struct {
	Name     string
	Source   Source
	Location schema.Location
	Field    *schema.Field // May be nil for Stored.
	Vector   *query.Vector
	// Early means that shards need the column for every match. They load the others only for the rows
	// that they return.
	Early bool
	// Operand means that a step reads the column. It then has a single value in every dialect.
	Operand bool
}

// A Row is one document or group.
type Row struct {
	Key    string // Empty for a group.
	Values []expr.Value
	Doc    uint32 // The document's number in its shard.

	rank int // The position after the previous step. It is zero in a shard.
}

func (r *Row) size() int { return len(r.Key) + expr.ListOf(r.Values...).Size() }

// compareRank breaks ties, by key at the latest, so that all replicas and topologies agree.
func compareRank(a, b *Row) int {
	if a.rank != b.rank {
		return cmp.Compare(a.rank, b.rank)
	}
	return strings.Compare(a.Key, b.Key)
}

// A Step has one of its pointers set.
type Step struct {
	Filter  expr.Expr
	Apply   expr.Expr
	Into    int // The column that Apply sets.
	Arrange *Arrange
	Group   *Group
}

func (s Step) needsAllRows() bool { return s.Arrange != nil || s.Group != nil }

// passes runs a Filter or Apply, and reports whether the row stays.
func (s Step) passes(m *meter.Meter, row *Row) bool {
	if s.Filter != nil {
		return s.Filter(m, row.Values).True() && m.Work(1)
	}
	row.Values[s.Into] = s.Apply(m, row.Values)
	return m.Work(1)
}

// Unlimited is the Count of an Arrange that keeps all rows.
const Unlimited = math.MaxInt32 / 2

// Arrange sorts the rows, and keeps a range of them.
type Arrange struct {
	By            []Order
	Offset, Count int
	Selects       bool // The other rows do not count as results either, as for KNN.
}

// Order is one sort key. Absent values come last in both directions.
type Order struct {
	Column     int
	Descending bool
}

func (o Order) compare(a, b *expr.Value) int {
	if o.Descending || a.Absent() || b.Absent() {
		a, b = b, a
	}
	if a.Kind == expr.Number && b.Kind == expr.Number {
		return cmp.Compare(a.Num, b.Num)
	}
	return expr.Compare(*a, *b)
}

func (a *Arrange) compare(x, y *Row) int {
	for _, o := range a.By {
		if c := o.compare(&x.Values[o.Column], &y.Values[o.Column]); c != 0 {
			return c
		}
	}
	return compareRank(x, y)
}

// A Plan is immutable once it has been built.
type Plan struct {
	Columns []Column
	Steps   []Step
	Output  []int   // The columns that the reply shows.
	Fusion  *Fusion // If it is set, shards run its rankings instead of the steps.
}

// Distributed reports whether a step that is added now would run in the shards.
func (p *Plan) Distributed() bool { return !slices.ContainsFunc(p.Steps, Step.needsAllRows) }

// split returns the steps that shards run on each row, the one that they run partially, and the rest.
func (p *Plan) split() (each []Step, partial Step, rest []Step) {
	i := slices.IndexFunc(p.Steps, Step.needsAllRows)
	if i < 0 {
		return p.Steps, Step{Arrange: &Arrange{Count: Unlimited}}, nil
	}
	return p.Steps[:i], p.Steps[i], p.Steps[i+1:]
}

// Fields returns the names and values that the reply shows for a row, alternating.
func (p *Plan) Fields(row *Row) []expr.Value {
	var fields, document []expr.Value
	for _, i := range p.Output {
		switch v := row.Values[i]; {
		case p.Columns[i].Source == Document:
			document = v.Items
		case v.Kind != expr.Missing:
			fields = append(fields, expr.Str(p.Columns[i].Name), v)
		}
	}
	if fields == nil {
		return document[:len(document)&^1]
	}
	shown := make(map[string]bool)
	for pair := range slices.Chunk(fields, 2) {
		shown[pair[0].Str] = true
	}
	for ; len(document) >= 2; document = document[2:] {
		if !shown[document[0].Str] {
			fields = append(fields, document[:2]...)
		}
	}
	return fields
}
