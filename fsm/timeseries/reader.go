package timeseries

import (
	"math"
	"slices"
)

// A reader gives random access to a series, which must not change meanwhile. Buckets are computed
// through it one by one. A single pass over the samples would be faster for short buckets, but it
// would round sums differently in each direction.
type reader struct {
	series *Series
	oldest int64  // Earlier samples are ignored when looking for a preceding sample.
	filter *Range // It is nil unless the range rejects samples.
	// freed is the last sample with a value other than NaN that retention has deleted, if it is
	// known. Interpolation may still need it as a neighbor.
	freed *Sample

	cache [2]decodedChunk
	gap   gap // The last result of around.
}

type decodedChunk struct {
	number  int // The chunk's index plus one, so that 0 means none.
	samples []Sample
}

// within returns the samples of chunk i in a range. They are valid until the next call.
func (r *reader) within(i int, from, to int64) []Sample {
	d := &r.cache[i%len(r.cache)]
	if d.number != i+1 {
		if r.filter != nil && r.filter.skips(r.series.chunk(i)) {
			return nil
		}
		if d.number, d.samples = i+1, r.series.chunk(i).samples(d.samples); r.filter != nil {
			d.samples = slices.DeleteFunc(d.samples, r.filter.rejects)
		}
	}
	return d.samples[position(d.samples, from):position(d.samples, to+1)]
}

// overlapping is Series.overlapping, which needs no search within a chunk that is already decoded.
func (r *reader) overlapping(from, to int64) (i, j int) {
	for k := range r.cache {
		if s := r.cache[k].samples; len(s) > 0 && s[0].Time <= from && from <= to && to <= s[len(s)-1].Time {
			return r.cache[k].number - 1, r.cache[k].number
		}
	}
	return r.series.overlapping(from, to)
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
	i, j := r.overlapping(from, to)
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
	r.accumulate(&sum, from, to)
	return sum
}

// accumulate adds the samples in a range to the summary of earlier ones.
func (r *reader) accumulate(sum *summary, from, to int64) {
	for i, j := r.overlapping(from, to); i < j; i++ {
		if c := r.series.chunk(i); r.filter == nil && from <= c.start && c.last.Time <= to {
			sum.merge(&c.encoded)
			sum.add(c.last)
			continue
		}
		for _, s := range r.within(i, from, to) {
			sum.add(s)
		}
	}
}

// A gap lies between two neighboring samples that are numbers. A missing neighbor has the value NaN.
type gap struct{ before, after Sample }

// around returns the last number before t, and the next one.
func (r *reader) around(t int64) gap {
	if g := &r.gap; t <= g.before.Time || t > g.after.Time {
		*g = gap{Sample{math.MinInt64, math.NaN()}, Sample{math.MaxInt64, math.NaN()}}
		r.walk(r.oldest, t-1, true, true, func(s Sample) bool { g.before = s; return false })
		if f := r.freed; f != nil && g.before.Time < f.Time && f.Time < t {
			g.before = *f
		}
		r.walk(t, MaxTime, false, true, func(s Sample) bool { g.after = s; return false })
		if f := r.freed; f != nil && t <= f.Time && f.Time < g.after.Time {
			g.after = *f
		}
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
	// carried means that the summary starts with that of samples which retention has deleted, and
	// which a compaction rule has kept for this bucket (carry.go). It then already includes the
	// interpolation from the start of the bucket.
	carried bool
}

// newBucket returns the part of a bucket that lies in a range, without any samples.
func newBucket(start, duration, from, to int64) bucket {
	return bucket{from: max(start, from), to: min(start+duration-1, to), end: min(start+duration, to)}
}

// aggregate computes an aggregator, for which it may need the samples around the bucket. The last
// value of an empty bucket is the preceding one. The time-weighted average (TWA) interpolates the
// values at both edges of the bucket.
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
