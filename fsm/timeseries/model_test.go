package timeseries

import (
	"maps"
	"math"
	"slices"
)

// A model holds every sample, and aggregates them by their definitions.
type model map[int64]float64

func (m model) between(from, to int64) (all []Sample) {
	for _, t := range slices.Sorted(maps.Keys(m)) {
		if from <= t && t <= to {
			all = append(all, Sample{t, m[t]})
		}
	}
	return all
}

func (m model) newest() (newest int64) {
	for t := range m {
		newest = max(newest, t)
	}
	return newest
}

func (m model) delete(from, to int64) {
	maps.DeleteFunc(m, func(t int64, _ float64) bool { return from <= t && t <= to })
}

func isNaN(s Sample) bool { return math.IsNaN(s.Value) }

// modelBuckets aggregates the samples in a range. The others are only neighbors.
func modelBuckets(all []Sample, a Aggregator, b Buckets, from, to int64) []Sample {
	values, out := map[int64][]float64{}, model{}
	for _, s := range all {
		if from <= s.Time && s.Time <= to && (isNaN(s) == (a == aggCountNaN) || a == aggCountAll) {
			start := b.Align + b.Duration*int64(math.Floor(float64(s.Time-b.Align)/float64(b.Duration)))
			values[start] = append(values[start], s.Value)
		}
	}
	numbers := slices.DeleteFunc(slices.Clone(all), isNaN)
	for start, v := range values {
		out[max(start, 0)] = modelValue(v, a)
		if area, span := integrate(numbers, max(start, from), min(start+b.Duration, to)); a == aggTWA && span > 0 {
			out[max(start, 0)] = area / span
		}
	}
	return out.between(0, MaxTime)
}

func integrate(line []Sample, from, to int64) (area, span float64) {
	for i := 1; i < len(line); i++ {
		a, b := line[i-1], line[i]
		if lo, hi := max(a.Time, from), min(b.Time, to); lo < hi {
			middle := a.Value + (b.Value-a.Value)*(float64(lo+hi)/2-float64(a.Time))/float64(b.Time-a.Time)
			area, span = area+middle*float64(hi-lo), span+float64(hi-lo)
		}
	}
	return area, span
}

func modelValue(v []float64, a Aggregator) float64 {
	n, sum, squares := float64(len(v)), 0.0, 0.0
	for _, x := range v {
		sum += x
	}
	for _, x := range v {
		squares += (x - sum/n) * (x - sum/n)
	}
	return [...]float64{
		aggAvg: sum / n, aggSum: sum, aggMin: slices.Min(v), aggMax: slices.Max(v), aggRange: slices.Max(v) - slices.Min(v),
		aggCount: n, aggCountAll: n, aggCountNaN: n - float64(len(slices.DeleteFunc(slices.Clone(v), math.IsNaN))),
		aggVarP: squares / n, aggVarS: squares / max(n-1, 1),
		aggStdP: math.Sqrt(squares / n), aggStdS: math.Sqrt(squares / max(n-1, 1)),
		aggFirst: v[0], aggLast: v[len(v)-1], aggTWA: v[0],
	}[a]
}
