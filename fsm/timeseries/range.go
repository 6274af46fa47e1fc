package timeseries

import (
	"slices"
)

// A Budget is the number of values that a command may still return.
type Budget int

const (
	// FullBudget is what each command starts with.
	FullBudget Budget = 5_000_000
	// emptyCost is the cost of a value in an empty bucket. It is higher, because a tiny series can have
	// any number of them, and is read under the shard's lock.
	emptyCost = 20
)

func (b *Budget) spend(n int) bool {
	*b -= Budget(n)
	return *b >= 0
}

// A Range is a parsed TS.RANGE or TS.REVRANGE.
type Range struct {
	Latest bool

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

// Evaluate reads the range from a series.
func (q *Range) Evaluate(s *Series, budget *Budget) (rows Rows, err error) {
	r := &reader{series: s, oldest: s.cutoff()}
	if q.byValue || q.times != nil {
		r.rejects = q.rejects
	}
	add := func(s Sample) bool {
		rows.add(s)
		return budget.spend(1) && int64(len(rows.times)) < q.count
	}
	switch from := max(q.from, r.oldest); {
	case q.aggregators != nil:
		rows = q.aggregate(r, from, budget)
	case q.reverse || r.rejects != nil:
		r.walk(from, q.to, q.reverse, false, add)
	default:
		s.scan(from, q.to, add)
	}
	if *budget < 0 {
		return Rows{}, errTooLarge
	}
	return rows, nil
}

func (q *Range) rejects(s Sample) bool {
	_, listed := slices.BinarySearch(q.times, s.Time)
	inside := q.low <= s.Value && s.Value <= q.high
	return q.times != nil && !listed || q.byValue && !inside
}

// extent returns the times whose buckets may be reported.
func (q *Range) extent(r *reader, from int64) (lo, hi int64) {
	lo, hi = from, q.to
	if !q.empty {
		return lo, hi
	}
	if slices.Contains(q.aggregators, aggTWA) { // It interpolates from samples outside the range.
		lo, hi = r.oldest, MaxTime
	}
	first, found := r.seek(lo, hi, false)
	if !found {
		return 0, -1
	}
	last, _ := r.seek(lo, hi, true)
	return max(first.Time, from), min(last.Time, q.to)
}

// next returns a time in the next bucket to report.
func (q *Range) next(r *reader, lo, hi int64) (int64, bool) {
	switch {
	case !q.empty:
		s, found := r.seek(lo, hi, q.reverse)
		return s.Time, found
	case q.reverse:
		return hi, lo <= hi
	}
	return lo, lo <= hi
}

func (q *Range) aggregate(r *reader, from int64, budget *Budget) (rows Rows) {
	duration := q.buckets.Duration
	for lo, hi := q.extent(r, from); int64(len(rows.times)) < q.count && *budget >= 0; {
		t, found := q.next(r, lo, hi)
		if !found {
			break
		}
		start := q.buckets.start(t)
		if q.reverse {
			hi = start - 1
		} else {
			lo = start + duration
		}
		b, cost := r.bucket(start, duration, from, q.to), 1
		if !slices.ContainsFunc(q.aggregators, b.feeds) {
			if cost = emptyCost; !q.empty {
				continue
			}
		}
		budget.spend(cost * len(q.aggregators))
		rows.times = append(rows.times, max(start+duration*q.halves/2, 0))
		for _, a := range q.aggregators {
			rows.values = append(rows.values, r.aggregate(&b, a))
		}
	}
	return rows
}
