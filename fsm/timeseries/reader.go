package timeseries

import (
	"math"
	"slices"
)

// A reader gives random access to a series, which must not change meanwhile. Buckets are computed
// through it one by one. A single pass over the samples would be faster for short buckets, but it
// would round sums differently in each direction.
type reader struct {
	series  *Series
	oldest  int64             // Earlier samples are ignored when looking for a preceding sample.
	rejects func(Sample) bool // It may be nil.

	cache [2]decodedChunk
	gap   gap // The last result of around.
}

type decodedChunk struct {
	number  int // The index plus one.
	samples []Sample
}

// within returns the samples of chunk i in a range. They are valid until the next call.
func (r *reader) within(i int, from, to int64) []Sample {
	d := &r.cache[i%len(r.cache)]
	if d.number != i+1 {
		if d.number, d.samples = i+1, r.series.chunk(i).samples(d.samples); r.rejects != nil {
			d.samples = slices.DeleteFunc(d.samples, r.rejects)
		}
	}
	return d.samples[position(d.samples, from):position(d.samples, to+1)]
}

// nth returns the index of the k-th of n elements in a direction.
func nth(k, n int, reverse bool) int {
	if reverse {
		return n - 1 - k
	}
	return k
}

// walk visits the samples in a range until visit returns false. With numbers, it skips NaN values.
func (r *reader) walk(from, to int64, reverse, numbers bool, visit func(Sample) bool) {
	i, j := r.series.overlapping(from, to)
	for k := range j - i {
		at := i + nth(k, j-i, reverse)
		if c := r.series.chunk(at); numbers && c.encoded.count == 0 && math.IsNaN(c.last.Value) {
			continue
		}
		samples := r.within(at, from, to)
		for k := range samples {
			if s := samples[nth(k, len(samples), reverse)]; (!numbers || !math.IsNaN(s.Value)) && !visit(s) {
				return
			}
		}
	}
}

// seek returns the first sample of a range in a direction.
func (r *reader) seek(from, to int64, reverse bool) (first Sample, found bool) {
	r.walk(from, to, reverse, false, func(s Sample) bool {
		first, found = s, true
		return false
	})
	return first, found
}

func (r *reader) summarize(from, to int64) (sum summary) {
	for i, j := r.series.overlapping(from, to); i < j; i++ {
		if c := r.series.chunk(i); r.rejects == nil && from <= c.start && c.last.Time <= to {
			sum.merge(&c.encoded)
			sum.add(c.last)
			continue
		}
		for _, s := range r.within(i, from, to) {
			sum.add(s)
		}
	}
	return sum
}

// A gap lies between two neighboring samples that are numbers. A missing neighbor has the value NaN.
type gap struct{ before, after Sample }

// around returns the last number before t, and the next one.
func (r *reader) around(t int64) gap {
	if g := &r.gap; t <= g.before.Time || t > g.after.Time {
		*g = gap{Sample{math.MinInt64, math.NaN()}, Sample{math.MaxInt64, math.NaN()}}
		r.walk(r.oldest, t-1, true, true, func(s Sample) bool { g.before = s; return false })
		r.walk(t, MaxTime, false, true, func(s Sample) bool { g.after = s; return false })
	}
	return r.gap
}

// at interpolates linearly. The value is NaN if a neighbor is missing.
func (g gap) at(t int64) Sample {
	rise := (g.after.Value - g.before.Value) * float64(t-g.before.Time)
	return Sample{t, g.before.Value + rise/float64(g.after.Time-g.before.Time)}
}

// A bucket is the summary of the samples between from and to. Its time span lasts until end.
type bucket struct {
	summary
	from, to, end int64
	carried       bool // The summary starts with a carry, which includes any interpolation before it.
}

// bucket summarizes the part of a bucket that lies in a range.
func (r *reader) bucket(start, duration, from, to int64) bucket {
	b := bucket{from: max(start, from), to: min(start+duration-1, to), end: min(start+duration, to)}
	b.summary = r.summarize(b.from, b.to)
	return b
}

// aggregate computes an aggregator, for which it may need the bucket's neighbors.
func (r *reader) aggregate(b *bucket, a Aggregator) float64 {
	switch {
	case a == aggLast && b.count == 0:
		return r.around(b.from).before.Value
	case a == aggTWA:
		line := r.line(b)
		line.add(r.around(b.to + 1).at(b.end))
		return line.value(a)
	}
	return b.value(a)
}

// line returns the summary of a bucket, extended to its start by interpolation.
func (r *reader) line(b *bucket) (line summary) {
	if !b.carried {
		line.add(r.around(b.from).at(b.from))
	}
	line.merge(&b.summary)
	return line
}
