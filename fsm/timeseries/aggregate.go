package timeseries

import "math"

// This file computes the AGGREGATION functions of TS.RANGE and TS.CREATERULE, which reduce each
// interval of time (bucket) to one value. All of them derive from one summary that can be merged,
// so a chunk of samples that lies within a bucket need not be decoded. "twa" is the time-weighted
// average.

// An Aggregator reduces the samples of a bucket to one value. Its numbers are persisted, so they
// must not change.
type Aggregator uint8

const (
	aggAvg Aggregator = iota
	aggSum
	aggMin
	aggMax
	aggRange
	aggCount
	aggCountNaN
	aggCountAll
	aggStdP
	aggStdS
	aggVarP
	aggVarS
	aggFirst // The aggregators from here on depend on time, so GROUPBY ... REDUCE refuses them.
	aggLast
	aggTWA
)

var aggregatorNames = []string{
	"avg", "sum", "min", "max", "range", "count", "countnan", "countall",
	"std.p", "std.s", "var.p", "var.s", "first", "last", "twa",
}

// String returns the name in lower case.
func (a Aggregator) String() string { return aggregatorNames[a] }

// A summary describes consecutive samples. All fields but nans ignore NaN values.
//
// It keeps squared deviations, because a sum of squares loses the variance of large values. The
// conversions to float64 keep the compiler from fusing operations on some processors.
type summary struct {
	count, nans   int64
	first, last   Sample
	sum, min, max float64
	deviations    float64
	area          float64 // Under the line through the samples.
}

// add includes a later sample. It rounds exactly as merge does for the summary of that sample.
func (s *summary) add(x Sample) {
	switch v := x.Value; {
	case math.IsNaN(v):
		s.nans++
	case s.count == 0:
		*s = summary{count: 1, nans: s.nans, first: x, last: x, sum: v, min: v, max: v}
	default:
		n := float64(s.count)
		d := v - float64(s.sum/n)
		s.deviations += float64(d * d * n / (n + 1))
		s.area += trapezoid(s.last, x)
		s.count, s.last, s.sum = s.count+1, x, s.sum+v
		s.min, s.max = min(s.min, v), max(s.max, v)
	}
}

// merge adds later samples.
func (s *summary) merge(o *summary) {
	nans := s.nans + o.nans
	if s.count == 0 {
		*s = *o
	} else if o.count > 0 {
		n, m := float64(s.count), float64(o.count)
		d := float64(o.sum/m) - float64(s.sum/n)
		s.deviations += o.deviations + float64(d*d*n*m/(n+m))
		s.area += o.area + trapezoid(s.last, o.first)
		s.count, s.last, s.sum = s.count+o.count, o.last, s.sum+o.sum
		s.min, s.max = min(s.min, o.min), max(s.max, o.max)
	}
	s.nans = nans
}

func trapezoid(a, b Sample) float64 { return float64((a.Value + b.Value) * float64(b.Time-a.Time) / 2) }

// feeds reports whether any of the samples counts for an aggregator. If none does, the bucket is
// empty for it. At earlier feature levels (d.earlier), any sample counts for countnan.
func (s *summary) feeds(d Dialect, a Aggregator) bool {
	if a == aggCountNaN && !d.earlier {
		return s.nans > 0
	}
	return s.count > 0 || s.nans > 0 && (a == aggCountNaN || a == aggCountAll)
}

// value computes an aggregator from these samples alone.
func (s *summary) value(a Aggregator) float64 {
	n := float64(s.count)
	if s.count == 0 && a != aggSum && (a < aggCount || a > aggCountAll) {
		return math.NaN()
	}
	switch a {
	case aggAvg:
		return s.sum / n
	case aggSum:
		return s.sum
	case aggMin:
		return s.min
	case aggMax:
		return s.max
	case aggRange:
		return s.max - s.min
	case aggCount:
		return n
	case aggCountNaN:
		return float64(s.nans)
	case aggCountAll:
		return float64(s.count + s.nans)
	case aggStdP:
		return math.Sqrt(s.value(aggVarP))
	case aggStdS:
		return math.Sqrt(s.value(aggVarS))
	case aggVarP:
		return s.deviations / n
	case aggVarS:
		return s.deviations / max(n-1, 1)
	case aggFirst:
		return s.first.Value
	case aggTWA:
		if s.last.Time > s.first.Time {
			return s.area / float64(s.last.Time-s.first.Time)
		}
	case aggLast:
	}
	return s.last.Value
}

// Buckets divides time into intervals, one of which starts at Align.
type Buckets struct{ Duration, Align int64 }

// start returns the start of the bucket that contains t. It may be negative.
func (b Buckets) start(t int64) int64 { return t - ((t-b.Align)%b.Duration+b.Duration)%b.Duration }
