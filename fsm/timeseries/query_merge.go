package timeseries

import (
	"math"
	"math/bits"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/wire"
)

// This file combines the answers to TS.MGET, TS.MRANGE and the other commands that select time
// series by label. Any shard may have matching series, so each encodes its results as a "part",
// which the client's node decodes and merges. A group is the set of series with one value of the
// GROUPBY label.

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
func Merge(parts [][]byte) ([]Result, error) { return merge(parts, false) }

// merge implements Merge. states means that each row of a group holds a partial aggregate of
// stateWidth values, which count as one toward the limit on the size of the result.
func merge(parts [][]byte, states bool) (all []Result, err error) {
	budget := FullBudget
	for _, part := range parts {
		for r := (&wire.Reader{Rest: part}); !r.Done(); {
			one := readResult(r)
			if r.Bad || len(one.rows.values) < len(one.rows.times) {
				return nil, errMalformed
			}
			n := len(one.rows.values)
			if states && one.group != "" {
				n /= stateWidth
			}
			if all = append(all, one); !budget.spend(n + len(one.labels)) {
				return nil, errTooLarge
			}
		}
	}
	slices.SortFunc(all, func(a, b Result) int { return strings.Compare(a.Key, b.Key) })
	return all, nil
}
