package pipeline

import (
	"cmp"
	"math"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/internal/wire"
)

// This file implements the REDUCE functions of FT.AGGREGATE. An accumulator is the state of one
// function for one group of rows, which may be spread over shards. Each shard feeds its rows to
// add, and encodes the state with append. The client's node combines those states with merge, and
// calls result. Meter.Keep counts retained memory against the query's limit.

// moments summarizes numbers, and ignores other values.
type moments struct {
	n, sum, least, most float64
	mean, squares       float64 // squares is the sum of the squared differences from the mean.
	pick                func(*moments) float64
}

func moment(pick func(*moments) float64) func(*Reducer) accumulator {
	return func(*Reducer) accumulator { return &moments{least: math.Inf(1), most: math.Inf(-1), pick: pick} }
}

// combine uses the pairwise update of Chan, Golub and LeVeque.
func (a *moments) combine(b *moments) {
	if b.n == 0 {
		return
	}
	delta, share := b.mean-a.mean, b.n/(a.n+b.n)
	if a.squares += b.squares; a.n > 0 {
		a.squares += delta * delta * a.n * share
	}
	a.n, a.sum, a.mean = a.n+b.n, a.sum+b.sum, a.mean+delta*share
	a.least, a.most = min(a.least, b.least), max(a.most, b.most)
}

func (a *moments) add(_ *meter.Meter, _ *Row, v expr.Value) {
	if x, ok := v.Float(); ok {
		a.combine(&moments{n: 1, sum: x, least: x, most: x, mean: x})
	}
}

func (a *moments) state() [6]*float64 {
	return [...]*float64{&a.n, &a.sum, &a.least, &a.most, &a.mean, &a.squares}
}

func (a *moments) append(dst []byte) []byte {
	for _, x := range a.state() {
		dst = expr.Num(*x).Append(dst)
	}
	return dst
}

func (a *moments) merge(_ *meter.Meter, r *wire.Reader) {
	var b moments
	for _, x := range b.state() {
		*x = expr.ReadValue(r).Num
	}
	a.combine(&b)
}

func (a *moments) total() float64 {
	if a.n == 0 {
		return math.NaN()
	}
	return a.sum
}

func (a *moments) result() expr.Value { return expr.Num(a.pick(a)) }

// distinct counts or lists different values.
type distinct struct {
	list    bool
	encoded map[string]struct{}
}

func (a *distinct) insert(m *meter.Meter, encoded []byte) {
	const mapBytes, entryBytes = 256, 48
	if a.encoded == nil {
		a.encoded = map[string]struct{}{}
		m.Keep(mapBytes)
	}
	if _, found := a.encoded[string(encoded)]; m.Scanned(len(encoded)) && !found && m.Keep(len(encoded)+entryBytes) {
		a.encoded[string(encoded)] = struct{}{}
	}
}

func (a *distinct) add(m *meter.Meter, row *Row, v expr.Value) {
	switch {
	case v.Kind == expr.List && a.list:
		for _, item := range v.Items {
			a.add(m, row, item)
		}
	case !v.Absent():
		a.insert(m, v.Canonical().Append(nil))
	}
}

func (a *distinct) append(dst []byte) []byte {
	dst = wire.AppendNumbers(dst, uint64(len(a.encoded)))
	for v := range a.encoded {
		dst = wire.AppendBytes(dst, v)
	}
	return dst
}

func (a *distinct) merge(m *meter.Meter, r *wire.Reader) {
	for range r.Count() {
		a.insert(m, r.Bytes())
	}
}

func (a *distinct) result() expr.Value {
	if !a.list {
		return expr.Num(float64(len(a.encoded)))
	}
	items := make([]expr.Value, 0, len(a.encoded))
	for v := range a.encoded {
		items = append(items, expr.ReadValue(&wire.Reader{Rest: []byte(v)}))
	}
	slices.SortFunc(items, expr.Compare)
	return expr.ListOf(items...)
}

// quantile keeps all numbers, and picks one by the nearest-rank method.
type quantile struct {
	q       float64
	numbers []float64
}

func (a *quantile) add(m *meter.Meter, _ *Row, v expr.Value) {
	const numberBytes = 12 // With the slice's spare capacity.
	if x, ok := v.Float(); ok && m.Keep(numberBytes) {
		a.numbers = append(a.numbers, x)
	}
}

func (a *quantile) append(dst []byte) []byte {
	dst = wire.AppendNumbers(dst, uint64(len(a.numbers)))
	for _, x := range a.numbers {
		dst = expr.Num(x).Append(dst)
	}
	return dst
}

func (a *quantile) merge(m *meter.Meter, r *wire.Reader) {
	for range r.Count() {
		a.add(m, nil, expr.ReadValue(r))
	}
}

func (a *quantile) result() expr.Value {
	if len(a.numbers) == 0 {
		return expr.Num(math.NaN())
	}
	slices.Sort(a.numbers)
	return expr.Num(a.numbers[max(int(math.Ceil(a.q*float64(len(a.numbers))))-1, 0)])
}

// first keeps the value of the first row in an order.
type first struct {
	order *Order
	best  Row // Its Values are nil, or the sort key and the value.
}

func (a *first) consider(m *meter.Meter, row *Row, by, v expr.Value) {
	if a.best.Values != nil {
		order := Order{Descending: a.order != nil && a.order.Descending}
		if cmp.Or(order.compare(&by, &a.best.Values[0]), compareRank(row, &a.best)) >= 0 {
			return
		}
		m.Keep(-a.best.size())
	}
	a.best = Row{Key: row.Key, rank: row.rank, Values: append(a.best.Values[:0], by, v)}
	m.Keep(a.best.size())
}

func (a *first) add(m *meter.Meter, row *Row, v expr.Value) {
	var by expr.Value
	if a.order != nil {
		by = row.Values[a.order.Column]
	}
	a.consider(m, row, by, v)
}

func (a *first) append(dst []byte) []byte {
	return a.best.Values[1].Append(a.best.Values[0].Append(wire.AppendBytes(dst, a.best.Key)))
}

func (a *first) merge(m *meter.Meter, r *wire.Reader) {
	a.consider(m, &Row{Key: string(r.Bytes())}, expr.ReadValue(r), expr.ReadValue(r))
}

func (a *first) result() expr.Value {
	v := a.best.Values[1]
	v.Kind = max(v.Kind, expr.Null)
	return v
}

// sample keeps the values of the rows with the lowest hashes, which is uniform across shards too.
type sample struct {
	Top[*draw]
	seed uint64
}

type draw struct {
	hash  uint64
	value expr.Value
}

func newSample(r *Reducer) accumulator {
	return &sample{Top[*draw]{Limit: r.size, Compare: func(a, b *draw) int { return cmp.Compare(a.hash, b.hash) }}, r.Seed}
}

func (a *sample) consider(m *meter.Meter, d *draw) {
	if !d.value.Absent() && a.Admits(d) && m.Keep(d.value.Size()) {
		if old := a.Add(d); old != nil {
			m.Keep(-old.value.Size())
		}
	}
}

func (a *sample) add(m *meter.Meter, row *Row, v expr.Value) {
	a.consider(m, &draw{xxh3.HashStringSeed(row.Key, a.seed+uint64(row.rank)), v})
}

func (a *sample) append(dst []byte) []byte {
	dst = wire.AppendNumbers(dst, uint64(len(a.Items)))
	for _, d := range a.Items {
		dst = d.value.Append(wire.AppendNumbers(dst, d.hash))
	}
	return dst
}

func (a *sample) merge(m *meter.Meter, r *wire.Reader) {
	for range r.Count() {
		a.consider(m, &draw{r.Number(), expr.ReadValue(r)})
	}
}

func (a *sample) result() expr.Value {
	list := expr.ListOf()
	for _, d := range slices.SortedFunc(slices.Values(a.Items), a.Compare) {
		list.Items = append(list.Items, d.value)
	}
	return list
}
