package timeseries

import (
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
)

// This file converts compaction rules (TS.CREATERULE) to and from Redis's RDB encoding, so that
// time series can move between Redis and Quorate. A rule aggregates each interval of time (bucket)
// into one sample of another series. Redis stores a running aggregate for the newest, open bucket,
// whereas Quorate computes it from the samples. An imported aggregate becomes the rule's carry,
// which stands for the bucket's samples so far (carry.go).

// redisAggregators lists the aggregators by their numbers in Redis, which start at 1.
var redisAggregators = []Aggregator{
	aggMin, aggMax, aggSum, aggAvg, aggCount, aggFirst, aggLast, aggRange,
	aggStdP, aggStdS, aggVarP, aggVarS, aggTWA, aggCountNaN, aggCountAll,
}

// noBucket is the start of the open bucket of a rule that has not seen a sample.
const noBucket = math.MaxUint64

// writeRedisRule writes a rule's destination, bucket duration, alignment and aggregator, and then
// its open bucket: the start, from redisNaNVersion on whether it has a sample that counts for the
// aggregator, and the running aggregate.
func (s *Series) writeRedisRule(w keyspace.ItemWriter, r Rule, version int) {
	c := Dialect{}.compaction(r, s, nil)
	b := c.ruleBucket(r.start(s.tail.last.Time), MaxTime)
	start := uint64(b.from)
	if b.count+b.nans == 0 {
		start = noBucket
	}
	w.Bytes(r.Destination)
	w.Unsigned(uint64(r.Duration), uint64(r.Align), uint64(1+slices.Index(redisAggregators, r.Aggregator)), start)
	if version >= redisNaNVersion {
		w.Unsigned(flag(b.feeds(c.dialect, r.Aggregator)))
	}
	c.writeAggregate(w, &b)
}

// writeAggregate writes a bucket's running aggregate. Redis defines the fields for each aggregator.
func (c *compaction) writeAggregate(w keyspace.ItemWriter, b *bucket) {
	switch c.Aggregator {
	case aggMin, aggMax, aggRange:
		if b.count == 0 {
			b.max, b.min = -math.MaxFloat64, math.MaxFloat64
		}
		w.Double(b.max, b.min)
	case aggSum, aggCount, aggCountNaN, aggCountAll:
		w.Double(b.value(c.Aggregator))
	case aggAvg:
		w.Double(b.sum, float64(b.count))
		w.Unsigned(0)
	case aggFirst:
		w.Double(b.first.Value)
		w.Unsigned(flag(b.count == 0))
	case aggLast:
		w.Double(b.last.Value)
	case aggStdP, aggStdS, aggVarP, aggVarS:
		w.Double(b.sum, b.deviations+b.sum*b.sum/float64(max(b.count, 1)))
		w.Unsigned(uint64(b.count))
	case aggTWA:
		line, before := c.line(b), c.around(b.from).before
		isFirst := math.IsNaN(before.Value) || b.count+b.nans == 0
		if b.count == 0 && !isFirst {
			line.last = before
		}
		w.Double(line.area)
		w.Unsigned(uint64(line.last.Time))
		w.Double(line.last.Value)
		w.Unsigned(uint64(b.from), uint64(b.end), uint64(line.first.Time), uint64(b.last.Time),
			flag(isFirst), uint64(b.count), 0)
	}
}

// readRule reads a rule of a series whose newest sample has the given time.
func (r *redisReader) readRule(newest int64) Rule {
	rule := Rule{Destination: r.key(), Buckets: Buckets{r.time(), r.time()}}
	number, start := r.Unsigned(), r.Unsigned()
	if rule.Duration == 0 || number == 0 {
		r.fail(errMalformed)
		return rule
	}
	if number > uint64(len(redisAggregators)) {
		r.fail(rdb.Unconvertible("a rule has the unknown aggregator %d", number))
		return rule
	}
	rule.Aggregator = redisAggregators[number-1]
	filled := r.version < redisNaNVersion || r.Unsigned() != 0
	// If the rule has not seen a sample, an empty carry makes it ignore those that the series
	// already has. Otherwise, the aggregate is used only if it is filled and belongs to the bucket
	// of the newest sample. Without a carry, the bucket is computed from the samples.
	switch sum := r.readAggregate(rule.Aggregator); {
	case start == noBucket:
		rule.carry = &carry{until: newest}
	case filled && start == uint64(max(rule.start(newest), 0)):
		rule.carry = &carry{sum, newest}
	}
	return rule
}

func (r *redisReader) readAggregate(a Aggregator) summary {
	s := summary{count: 1}
	switch a {
	case aggMin, aggMax, aggRange:
		s.max, s.min = r.number(), r.number()
	case aggSum:
		s.sum = r.number()
	case aggCount, aggCountAll:
		s.count = r.count(r.Double())
	case aggCountNaN:
		s.nans = r.count(r.Double())
	case aggAvg:
		if s.sum, s.count = r.number(), r.count(r.Double()); r.Unsigned() != 0 {
			s.sum *= float64(max(s.count, 1)) // After an overflow, Redis keeps the average.
		}
	case aggFirst:
		s.first.Value, s.count = r.number(), int64(flag(r.Unsigned() == 0))
	case aggLast:
		s.last.Value = r.number()
	case aggStdP, aggStdS, aggVarP, aggVarS:
		sum, squares := r.number(), r.number()
		s.sum, s.count = sum, r.count(float64(r.Unsigned()))
		if deviations := squares - sum*sum/float64(s.count); deviations > 0 {
			s.deviations = deviations
		}
	case aggTWA:
		s.area, s.last = r.number(), Sample{r.time(), r.number()}
		_, _, s.first.Time = r.Unsigned(), r.Unsigned(), r.time()
		_, _, s.count, _ = r.Unsigned(), r.Unsigned(), r.count(float64(r.Unsigned())), r.Unsigned()
	}
	return s
}

// number reads a double, and returns the same bits for every NaN.
func (r *redisReader) number() float64 {
	if f := r.Double(); !math.IsNaN(f) {
		return f
	}
	return math.NaN()
}

func (r *redisReader) count(n float64) int64 {
	switch {
	case n > maxCarried:
		r.fail(rdb.Unconvertible("an open bucket has more than %d samples", int64(maxCarried)))
	case n >= 0:
		return int64(n)
	default:
		r.fail(errMalformed)
	}
	return 0
}
