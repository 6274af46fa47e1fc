package search

import (
	"math"

	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/fsm/search/pipeline"
	"github.com/quorate/quorate/fsm/search/request"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/fsm/search/text"
)

// This file runs a search query in one shard, and turns the matching documents into rows for the
// client's node to merge. Early columns, which the shard needs to filter, sort or group, are loaded
// for every match. The others are loaded only for the rows that remain. The meter m limits the
// query's time (Work, Scanned) and memory (Keep).

// Run returns the shard's part of a query. stats is the sum over all shards, or nil if there is only one.
func (r *Reader) Run(req *request.Request, stats Statistics) pipeline.Part {
	if req.Rankings != nil {
		return pipeline.FusionPart{r.Run(req.Rankings[0], stats), r.Run(req.Rankings[1], nil)}
	}
	e := newEvaluation(r, req)
	matches, rows := e.matchAll(), pipeline.NewCollector(&req.Plan, &r.m)
	if rows.CountOnly(matches.GetCardinality()) {
		return rows
	}
	l := loader{newScorer(e, stats)}
	early, late := l.columns(true), l.columns(false)
	row := &pipeline.Row{Values: make([]expr.Value, len(req.Plan.Columns))}
	for d := range r.documents(matches) {
		row.Key, row.Doc = d.key, d.number
		if r.m.Keep(-l.fill(row, d, early)) {
			rows.Add(row)
		}
	}
	for _, row := range rows.Rows() {
		if r.m.Work(1) {
			l.fill(row, r.document(row.Doc), late)
		}
	}
	if req.Excerpts != nil {
		e.highlight(rows.Rows())
	}
	return rows
}

// A loader sets the columns that come from documents.
type loader struct{ *scorer }

func (l loader) columns(early bool) (columns []int) {
	for i, c := range l.request.Plan.Columns {
		if c.Source != pipeline.Computed && c.Early == early {
			columns = append(columns, i)
		}
	}
	return columns
}

// fill returns the bytes for which it has charged the query.
func (l loader) fill(row *pipeline.Row, d *document, columns []int) (bytes int) {
	for _, i := range columns {
		v := &row.Values[i]
		switch c := &l.request.Plan.Columns[i]; {
		case c.Source == pipeline.Key:
			*v = expr.Str(d.key)
		case c.Source == pipeline.Score:
			*v = expr.Num(l.score(d))
		case c.Source == pipeline.Distance:
			*v = l.distance(c, d)
		case c.Source == pipeline.SortKey && c.Field.Type == schema.Numeric && !c.Field.NoIndex:
			if *v = (expr.Value{}); len(d.field(c.Field.Number)) > 0 {
				*v = expr.Num(numberAt(d.field(c.Field.Number)))
			}
		default:
			*v = l.stored(c, d)
			size := v.Size()
			bytes += size
			l.m.Keep(size)
			l.m.Scanned(size)
		}
	}
	return bytes
}

func (l loader) distance(c *pipeline.Column, d *document) (v expr.Value) {
	if s := l.vectors[c.Vector]; s.matches != nil && s.matches.Contains(d.number) {
		distance, _ := s.distance(d)
		v = expr.Num(distance)
	}
	return v
}

func (l loader) stored(c *pipeline.Column, d *document) (v expr.Value) {
	const lookupWork, arrayDialect = 4, 3
	doc, ok := l.content(d)
	if !ok {
		return v
	}
	var err error
	if arrays := l.request.Dialect >= arrayDialect; c.Source == pipeline.Document {
		v, err = doc.whole(l.x.Schema, arrays)
	} else {
		v, err = doc.load(c.Location, arrays && c.Source == pipeline.Stored && !c.Operand)
	}
	l.m.Fail(err)
	l.m.Work(lookupWork)
	switch {
	case v.Kind != expr.String || c.Field == nil:
	case c.Field.Type == schema.Numeric:
		v = parseStoredNumber(v.Str)
	case c.Source == pipeline.SortKey && c.Field.SortsFolded():
		v.Str = text.Fold(v.Str)
	}
	return v
}

// parseStoredNumber converts a NUMERIC field of a hash. As in Redis, "1.0" becomes 1. A number keeps
// its spelling if a reply would otherwise round it.
func parseStoredNumber(s string) expr.Value {
	const exactIntegers = 1 << 53
	x, ok := options.ParseNumber(s)
	if !ok {
		return expr.Str(s)
	}
	v := expr.Num(x)
	if shown, _ := options.ParseNumber(v.Text()); shown != x || math.Abs(x) >= exactIntegers {
		v.Str = s
	}
	return v
}
