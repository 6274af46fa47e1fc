package timeseries

import (
	"cmp"
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
)

// The client's node reduces groups in the order of the keys. Reducing them in the shards would send
// less data, but rounding would then depend on the placement of the keys.

// A Result is what a query returns for one series or group.
type Result struct {
	Key     string
	group   string
	labels  []keyspace.Label
	rows    Rows
	sources []string // The keys of a group.
}

func (r *Result) appendTo(b []byte) []byte {
	b = appendLabels(wire.AppendBytes(wire.AppendBytes(b, r.Key), r.group), r.labels)
	b = wire.AppendNumbers(b, uint64(len(r.rows.times)), uint64(len(r.rows.values)))
	for _, t := range r.rows.times {
		b = wire.AppendNumbers(b, uint64(t))
	}
	for _, v := range r.rows.values {
		b = wire.AppendNumbers(b, bits.ReverseBytes64(math.Float64bits(v))) // Round values become short.
	}
	return b
}

func readResult(r *wire.Reader) Result {
	one := Result{Key: string(r.Bytes()), group: string(r.Bytes()), labels: readLabels(r)}
	one.rows = Rows{make([]int64, r.Count()), make([]float64, r.Count())}
	for i := range one.rows.times {
		one.rows.times[i] = int64(r.Number())
	}
	for i := range one.rows.values {
		one.rows.values[i] = math.Float64frombits(bits.ReverseBytes64(r.Number()))
	}
	return one
}

// Merge returns the series in the parts of all shards, sorted by key.
func Merge(parts [][]byte) (all []Result, err error) {
	budget := FullBudget
	for _, part := range parts {
		for r := (&wire.Reader{Rest: part}); !r.Done(); {
			one := readResult(r)
			if r.Bad || len(one.rows.values) < len(one.rows.times) {
				return nil, errMalformed
			}
			if all = append(all, one); !budget.spend(len(one.rows.values) + len(one.labels)) {
				return nil, errTooLarge
			}
		}
	}
	slices.SortFunc(all, func(a, b Result) int { return strings.Compare(a.Key, b.Key) })
	return all, nil
}

// groups reduces the series that have the label of GROUPBY.
func (q *Query) groups(all []Result) (groups []Result) {
	slices.SortStableFunc(all, func(a, b Result) int { return strings.Compare(a.group, b.group) })
	for len(all) > 0 {
		g := Result{Key: q.groupBy + "=" + all[0].group, group: all[0].group}
		var samples []Sample
		for ; len(all) > 0 && all[0].group == g.group; all = all[1:] {
			g.sources = append(g.sources, all[0].Key)
			for i, t := range all[0].rows.times {
				samples = append(samples, Sample{t, all[0].rows.values[i]})
			}
		}
		if g.group != "" {
			g.rows = q.reduce(samples)
			groups = append(groups, g)
		}
	}
	return groups
}

func (q *Query) reduce(samples []Sample) (rows Rows) {
	slices.SortStableFunc(samples, func(a, b Sample) int {
		if q.span.reverse {
			a, b = b, a
		}
		return cmp.Compare(a.Time, b.Time)
	})
	for len(samples) > 0 && int64(len(rows.times)) < q.span.count {
		var sum summary
		t := samples[0].Time
		for ; len(samples) > 0 && samples[0].Time == t; samples = samples[1:] {
			sum.add(samples[0])
		}
		if sum.count == 0 && q.reducer == aggSum {
			sum.sum = math.NaN()
		}
		rows.add(Sample{t, sum.value(q.reducer)})
	}
	return rows
}
