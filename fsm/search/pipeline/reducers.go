package pipeline

import (
	"math"

	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/fsm/search/options"
	"github.com/quorate/quorate/internal/wire"
)

// A Reducer computes one column of a group.
type Reducer struct {
	Into int
	Seed uint64 // For RANDOM_SAMPLE. It must be the same in all shards.

	start    func(*Reducer) accumulator
	column   int    // -1 for COUNT.
	order    *Order // For FIRST_VALUE; may be nil.
	quantile float64
	size     int
}

func (r *Reducer) input(row *Row) expr.Value {
	if r.column < 0 {
		return expr.Num(1)
	}
	return row.Values[r.column]
}

// An accumulator is the state of one reducer in one group.
type accumulator interface {
	add(m *meter.Meter, row *Row, v expr.Value)
	// append encodes the state, and merge adds such a state from another shard.
	append(dst []byte) []byte
	merge(m *meter.Meter, r *wire.Reader)
	result() expr.Value
}

// reducers follows Redis's page "Aggregations". COUNT_DISTINCTISH and QUANTILE are exact here.
var reducers = map[string]func(*Reducer) accumulator{
	"COUNT":  moment(func(a *moments) float64 { return a.n }),
	"SUM":    moment((*moments).total),
	"AVG":    moment(func(a *moments) float64 { return a.sum / a.n }),
	"MIN":    moment(func(a *moments) float64 { return a.least }),
	"MAX":    moment(func(a *moments) float64 { return a.most }),
	"STDDEV": moment(func(a *moments) float64 { return math.Sqrt(a.squares / max(a.n-1, 1)) }),

	"COUNT_DISTINCT":    func(*Reducer) accumulator { return &distinct{} },
	"COUNT_DISTINCTISH": func(*Reducer) accumulator { return &distinct{} },
	"TOLIST":            func(*Reducer) accumulator { return &distinct{list: true} },
	"QUANTILE":          func(r *Reducer) accumulator { return &quantile{q: r.quantile} },
	"FIRST_VALUE":       func(r *Reducer) accumulator { return &first{order: r.order} },
	"RANDOM_SAMPLE":     newSample,
}

// ReadReducer reads all arguments of the named reducer. column resolves a property.
func ReadReducer(name string, r *options.Reader, column func(property string) int) *Reducer {
	const maxSample = 1000 // As in Redis.
	red := &Reducer{start: reducers[name], column: -1}
	if red.start == nil {
		r.Unsupported("The reducer " + name)
		return red
	}
	if name != "COUNT" {
		red.column = column(r.Text())
	}
	switch {
	case name == "QUANTILE":
		if red.quantile = r.Float(0, 1); r.More() {
			r.Int(1, maxSample) // The resolution of Redis's estimate.
		}
	case name == "RANDOM_SAMPLE":
		red.size = r.Int(0, maxSample)
	case name == "FIRST_VALUE" && r.Accept("BY"):
		red.order = &Order{Column: column(r.Text()), Descending: !r.Accept("ASC") && r.Accept("DESC")}
	}
	if r.More() {
		r.Failf("Bad arguments for %s: unexpected %.40q", name, r.Text())
	}
	return red
}
