package timeseries

import (
	"cmp"
	"slices"
)

// This file evaluates TS.RANGE and TS.REVRANGE on one time series, whose samples are stored in
// compressed chunks. It filters the samples and, with AGGREGATION, reduces each interval of time
// (bucket) to one row. dialect.earlier selects the behaviour of older feature levels (dialect.go).

// A Budget is the number of values that a command may still return.
type Budget int

const (
	// FullBudget is what each command starts with.
	FullBudget Budget = 5_000_000
	// emptyCost is the cost of a value in an empty bucket. It is higher, because a tiny series can have
	// any number of them, and is read under the shard's lock.
	emptyCost, earlierEmptyCost = 5, 20
)

func (b *Budget) spend(n int) bool {
	*b -= Budget(n)
	return *b >= 0
}

// A Range is a parsed TS.RANGE or TS.REVRANGE.
type Range struct {
	Latest bool
	// Memory, if set, is asked before the rows grow large.
	Memory interface{ Hold(bytes int64) error }
	lacks  error // The error of Memory.

	dialect  Dialect
	from, to int64
	reverse  bool
	count    int64

	times     []int64 // Sorted.
	byValue   bool
	low, high float64

	aggregators []Aggregator
	buckets     Buckets
	halves      int64 // The reported time of a bucket, in halves of its duration.
	empty       bool
}

// Rows is the result of a Range. Each time has the same number of values.
type Rows struct {
	times  []int64
	values []float64
}

func (r *Rows) add(s Sample) { r.times, r.values = append(r.times, s.Time), append(r.values, s.Value) }

// Brief reports whether Evaluate decodes so few chunks that it may run under the shard's lock.
func (q *Range) Brief(s *Series) bool {
	if q.aggregators != nil {
		return false
	}
	if q.count <= chunkSamples && !q.byValue && q.times == nil {
		return true
	}
	i, j := s.overlapping(q.from, q.to)
	return j-i <= 2
}

// ScanSteps returns the work, in steps, that is charged to a calling script for the chunks that
// Evaluate may read without returning their samples. A step is one sample, but the total is at most
// one step for every bytesPerStep bytes of the series.
func (q *Range) ScanSteps(s *Series) int64 {
	i, j := s.overlapping(q.from, q.to)
	if !q.byValue && q.times == nil && q.aggregators == nil {
		j = min(j, i+1)
	}
	return min(int64(j-i)*chunkSamples, int64(s.MemUsage())/bytesPerStep)
}

// bytesPerStep converts the size of a series into the steps for reading all of it.
const bytesPerStep = 64

// Evaluate reads the range from a series.
func (q *Range) Evaluate(s *Series, budget *Budget) (rows Rows, err error) {
	if q.read(&rows, s, budget); *budget < 0 {
		return Rows{}, q.tooLarge()
	}
	return rows, nil
}

// tooLarge returns the error for a budget that has become negative.
func (q *Range) tooLarge() error { return cmp.Or(q.lacks, error(errTooLarge)) }

// hold asks for memory, and exhausts the budget if it is lacking.
func (q *Range) hold(bytes int, budget *Budget) bool {
	if q.Memory != nil && q.lacks == nil {
		q.lacks = q.Memory.Hold(int64(bytes))
	}
	if q.lacks != nil {
		*budget = -1
	}
	return q.lacks == nil
}

// extend makes space for another row if the rows are full. It returns false if memory is lacking.
func (q *Range) extend(rows *Rows, budget *Budget) bool {
	n := len(rows.times)
	if n < cap(rows.times) || n == 0 {
		return true
	}
	if !q.hold(2*8*(n+len(rows.values)), budget) {
		return false
	}
	rows.times = append(make([]int64, 0, 2*n), rows.times...)
	rows.values = append(make([]float64, 0, 2*len(rows.values)), rows.values...)
	return true
}

// read replaces the content of rows. It stops once the budget is negative.
func (q *Range) read(rows *Rows, s *Series, budget *Budget) {
	rows.times, rows.values = rows.times[:0], rows.values[:0]
	r := &reader{series: s, oldest: s.cutoff()}
	if q.byValue || q.times != nil {
		r.filter = q
	}
	add := func(s Sample) bool {
		if !q.extend(rows, budget) {
			return false
		}
		rows.add(s)
		return budget.spend(1) && int64(len(rows.times)) < q.count
	}
	switch from := max(q.from, r.oldest); {
	case q.aggregators != nil:
		q.aggregate(rows, r, from, budget)
	case q.reverse || r.filter != nil:
		r.walk(from, q.to, q.reverse, false, add)
	default:
		s.scan(from, q.to, add)
	}
}

// skips reports whether a chunk has none of the times of FILTER_BY_TS.
func (q *Range) skips(c *chunk) bool {
	i, _ := slices.BinarySearch(q.times, c.start)
	return q.times != nil && (i == len(q.times) || q.times[i] > c.last.Time)
}

func (q *Range) rejects(s Sample) bool {
	_, listed := slices.BinarySearch(q.times, s.Time)
	inside := q.low <= s.Value && s.Value <= q.high
	return q.times != nil && !listed || q.byValue && !inside
}

// extent returns the times whose buckets may be reported. The option EMPTY also reports buckets
// without samples, but none before the first sample or after the last. Those are the samples of the
// whole series or, at older feature levels and without TWA, of the requested range.
func (q *Range) extent(r *reader, from int64) (lo, hi int64) {
	lo, hi = from, q.to
	if !q.empty {
		return lo, hi
	}
	if !q.dialect.earlier || slices.Contains(q.aggregators, aggTWA) {
		lo, hi = r.oldest, MaxTime
	}
	first, found := r.seek(lo, hi, false)
	if !found {
		return 0, -1
	}
	last, _ := r.seek(lo, hi, true)
	return max(first.Time, from), min(last.Time, q.to)
}

// next returns a time in the next bucket to report. After a bucket with several samples, it is
// faster to try the adjacent one than to search.
func (q *Range) next(r *reader, lo, hi int64, dense bool) (int64, bool) {
	switch {
	case !q.empty && !dense:
		s, found := r.seek(lo, hi, q.reverse)
		return s.Time, found
	case q.reverse:
		return hi, lo <= hi
	}
	return lo, lo <= hi
}

// aggregate appends one row for each bucket, with one value for each aggregator. A bucket is empty
// if none of its samples counts for any aggregator, and is then reported only with EMPTY.
func (q *Range) aggregate(rows *Rows, r *reader, from int64, budget *Budget) {
	duration, dense := q.buckets.Duration, false
	for lo, hi := q.extent(r, from); int64(len(rows.times)) < q.count && *budget >= 0; {
		t, found := q.next(r, lo, hi, dense)
		if !found {
			break
		}
		start := q.buckets.start(t)
		if q.reverse {
			hi = start - 1
		} else {
			lo = start + duration
		}
		b, cost := newBucket(start, duration, from, q.to), 1
		r.accumulate(&b.summary, b.from, b.to)
		dense = b.count > 1
		if !slices.ContainsFunc(q.aggregators, func(a Aggregator) bool { return b.feeds(q.dialect, a) }) {
			if !q.empty {
				continue
			}
			if cost = emptyCost; q.dialect.earlier {
				cost = earlierEmptyCost
			}
		}
		if !q.extend(rows, budget) {
			return
		}
		budget.spend(cost * len(q.aggregators))
		rows.times = append(rows.times, max(start+duration*q.halves/2, 0))
		for _, a := range q.aggregators {
			rows.values = append(rows.values, r.aggregate(&b, a))
		}
	}
}
