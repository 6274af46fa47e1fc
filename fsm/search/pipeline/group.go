package pipeline

import (
	"slices"

	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/internal/wire"
)

// This file implements GROUPBY of FT.AGGREGATE. Each group has one accumulator for each REDUCE
// function. Shards can group their own rows and encode the accumulators (append), which the
// client's node then combines (merge), so that the rows themselves need not be transferred.

// Group replaces the rows with one for each distinct combination of values. If a grouping column
// holds a list, the row goes into one group for each item. An empty list counts as null.
type Group struct {
	By       []int
	Reducers []*Reducer
}

// groups is the state of a Group step.
type groups struct {
	*Group
	m     *meter.Meter
	byKey map[string][]accumulator // The key encodes the values of By.
	key   []byte
}

func newGroups(g *Group, m *meter.Meter) *groups {
	return &groups{Group: g, m: m, byKey: map[string][]accumulator{}}
}

func (g *groups) find(key []byte) []accumulator {
	const groupBytes, accumulatorBytes = 80, 96
	all, found := g.byKey[string(key)]
	if !found {
		for _, r := range g.Reducers {
			all = append(all, r.start(r))
		}
		g.byKey[string(key)] = all
		g.m.Keep(len(key) + groupBytes + len(all)*accumulatorBytes)
	}
	return all
}

func (g *groups) add(row *Row) {
	g.key = g.key[:0]
	g.addBy(row, g.By)
}

func (g *groups) addBy(row *Row, by []int) {
	if len(by) == 0 {
		for i, a := range g.find(g.key) {
			a.add(g.m, row, g.Reducers[i].input(row))
		}
		return
	}
	values, length := row.Values[by[0]:by[0]+1], len(g.key)
	if len(values[0].Items) > 0 {
		values = values[0].Items
	} else if values[0].Kind == expr.List {
		values = []expr.Value{{Kind: expr.Null}}
	}
	for i := 0; i < len(values) && g.m.Work(len(g.Reducers)) && g.m.Scanned(len(g.key)); i++ {
		g.key = values[i].Canonical().Append(g.key[:length])
		g.addBy(row, by[1:])
	}
}

func (g *groups) append(dst []byte) []byte {
	for key, all := range g.byKey {
		dst = wire.AppendBytes(dst, key)
		for _, a := range all {
			dst = a.append(dst)
		}
	}
	return dst
}

// merge adds one group of the result of append.
func (g *groups) merge(r *wire.Reader) {
	for _, a := range g.find(r.Bytes()) {
		a.merge(g.m, r)
	}
}

// rows returns the groups, ordered by their values.
func (g *groups) rows(columns int) (rows []*Row) {
	for key, all := range g.byKey {
		row, r := &Row{Values: make([]expr.Value, columns)}, wire.Reader{Rest: []byte(key)}
		for _, column := range g.By {
			row.Values[column] = expr.ReadValue(&r)
		}
		for i, a := range all {
			row.Values[g.Reducers[i].Into] = a.result()
		}
		if rows = append(rows, row); !g.m.Keep(row.size()) || !g.m.Work(columns) {
			return nil
		}
	}
	var order Arrange
	for _, column := range g.By {
		order.By = append(order.By, Order{Column: column})
	}
	slices.SortFunc(rows, order.compare)
	return rows
}
