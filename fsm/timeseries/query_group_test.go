package timeseries

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/quorate/quorate/test/seeds"
)

// reduceAcross returns the only group of series that are spread over shards.
func reduceAcross(t *testing.T, a Aggregator, shards ...[]Match) Rows {
	t.Helper()
	var q *Query
	args := bytes.Fields([]byte("- + FILTER a=0 GROUPBY a REDUCE " + a.String()))
	all, err := Gather(MRange, args, func(kind Kind, args [][]byte) (parts [][]byte, err error) {
		q, err = ParseQuery(kind, args)
		noError(t, err)
		for _, matches := range shards {
			part, err := q.Part(matches, func() error { return nil })
			noError(t, err)
			parts = append(parts, part)
		}
		return parts, nil
	})
	noError(t, err)
	return q.groups(all)[0].rows
}

func TestGroupsAgainstModel(t *testing.T) {
	r, shards, values := rand.New(rand.NewPCG(seeds.New(t), 0)), make([][]Match, 3), map[int64][]float64{}
	for i := range 12 {
		s, shard := New(labeled(0, i)), r.IntN(len(shards))
		for at := r.Int64N(9); at < 100; at += 1 + r.Int64N(9) {
			v := []float64{r.Float64(), -r.Float64(), math.NaN()}[r.IntN(3)]
			s.Put(Sample{at, v})
			values[at] = append(values[at], v)
		}
		shards[shard] = append(shards[shard], Match{key: fmt.Sprint(i), series: s})
	}
	for a := range aggFirst {
		rows := reduceAcross(t, a, shards...)
		if len(rows.times) != len(values) || !slices.IsSorted(rows.times) {
			t.Fatalf("%v: got the times %v", a, rows.times)
		}
		for i, at := range rows.times {
			v, got := slices.Clone(values[at]), rows.values[i]
			if a != aggCountNaN && a != aggCountAll {
				v = slices.DeleteFunc(v, math.IsNaN)
			}
			if len(v) > 0 && (math.IsNaN(got) || math.Abs(got-modelValue(v, a)) > 1e-9) {
				t.Errorf("%v of %v: got %v", a, v, got)
			}
		}
	}
}

func TestGroupIsLimitedByItsResult(t *testing.T) {
	const samples, series = 10_000, int(FullBudget)/10_000 + 1
	s := New(labeled(0, 0))
	for i := range int64(samples) {
		s.Put(Sample{i, 1})
	}
	rows := reduceAcross(t, aggSum, slices.Repeat([]Match{{series: s}}, series))
	if len(rows.times) != samples || rows.values[0] != float64(series) {
		t.Errorf("got %d rows, starting with %v", len(rows.times), rows.values[0])
	}
}
