package timeseries

import (
	"math"
	"slices"
)

// This file evaluates compaction rules (TS.CREATERULE), which downsample a source series: each time
// bucket becomes one sample of a destination series. A bucket closes when a later one gets a
// sample.
//
// A bucket is computed from the source's samples when it closes, and again when a late sample or a
// deletion changes it. Retention may have freed some of those samples by then. A rule therefore
// keeps a summary of the freed samples that it still needs, its carry (carry.go). If a bucket has
// lost samples that no carry covers, its earlier result stays in the destination.
//
// The time-weighted average (aggTWA) is the only aggregator that looks beyond its bucket. It
// averages the line that connects consecutive numbers (samples other than NaN), so it also depends
// on the nearest number on each side of the bucket.

// A Change deletes the samples from Time to Until, or else puts its sample.
type Change struct {
	Sample
	Deletes bool
	Until   int64
}

// Apply makes a change, regardless of duplicate policies and rules.
func (d Dialect) Apply(s *Series, c Change) {
	if c.Deletes {
		s.Delete(c.Time, c.Until)
	} else if c.Time >= s.cutoff() {
		s.Put(c.Sample)
		d.Trim(s)
	}
}

// Affected reports whether a sample at t, which is about to be put, may change the destination. The
// usual sample falls into the open bucket and does not, so the destination need not be looked up.
func (r Rule) Affected(source *Series, t int64) bool {
	last, exists := source.Last()
	if !exists || r.start(t) != r.start(last.Time) {
		return exists
	}
	// The first number of a bucket also determines the end of the line in the previous one.
	return r.Aggregator == aggTWA && (t <= last.Time || math.IsNaN(last.Value))
}

// AfterPut returns the changes to the destination after a sample was put at t. previous is the time
// that was the newest before.
func (d Dialect) AfterPut(r Rule, source, destination *Series, t, previous int64) []Change {
	c := d.compaction(r, source, destination)
	return c.recompute(nil, append(c.neighbors(t, t), min(t, previous)))
}

// AfterDelete returns the changes to the destination after the samples from first to last were
// deleted.
func (d Dialect) AfterDelete(r Rule, source, destination *Series, first, last int64) []Change {
	c := d.compaction(r, source, destination)
	from := first
	if newest, exists := source.Last(); exists {
		from = min(from, newest.Time) // Its bucket is open again.
	}
	emptied := Change{Sample{Time: max(r.start(from), c.intact())}, true, max(r.start(last), 0)}
	return c.recompute([]Change{emptied}, append(c.neighbors(first, last), first, last))
}

// A compaction evaluates one rule on the samples of its source. destination is nil if the caller
// only reads buckets.
type compaction struct {
	Rule
	reader
	dialect     Dialect
	destination *Series
}

func (d Dialect) compaction(r Rule, source, destination *Series) compaction {
	if i := source.config.Links.RuleFor(r.Destination); i >= 0 {
		r.carry = source.config.Links.Rules[i].carry // The caller's copy may predate a write.
	}
	c := compaction{r, reader{series: source}, d, destination}
	if r.Aggregator == aggTWA && r.carries() && r.carry.count > 0 {
		c.freed = &r.carry.last // The line may start at a number that retention has freed.
	}
	return c
}

// neighbors returns the times of the samples outside a range whose buckets depend on it.
func (c *compaction) neighbors(from, to int64) (times []int64) {
	if c.Aggregator == aggTWA {
		for _, s := range []Sample{c.around(from).before, c.around(to + 1).after} {
			if !math.IsNaN(s.Value) {
				times = append(times, s.Time)
			}
		}
	}
	return times
}

// recompute appends the changes for the closed buckets that contain the times.
func (c *compaction) recompute(changes []Change, times []int64) []Change {
	for i, t := range times {
		times[i] = c.start(t)
	}
	slices.Sort(times)
	for _, start := range slices.Compact(times) {
		if start >= c.start(c.series.tail.last.Time) {
			break
		}
		s, filled := c.sample(start)
		// The rule knows all samples from c.intact() on. An older bucket may have lost some to
		// retention, so it never replaces an earlier result.
		if _, exists := c.destination.at(s.Time); exists && s.Time >= c.intact() || !exists && filled {
			changes = append(changes, Change{s, !filled, s.Time})
		}
	}
	return changes
}

// sample returns the destination's sample for the bucket that begins at start. It returns false if
// the bucket has nothing for the aggregator.
func (c *compaction) sample(start int64) (Sample, bool) {
	b := c.ruleBucket(start, MaxTime)
	return Sample{b.from, c.aggregate(&b, c.Aggregator)}, b.feeds(c.dialect, c.Aggregator)
}

// WithLatest implements the LATEST option of reads. It returns the destination series at key as it
// would be if the open bucket of its source closed now. source is the series at the key that s has
// recorded as its source, or nil.
func (s *Series) WithLatest(key []byte, source *Series) *Series {
	return s.withBucket(source.openBucket(s.LinksAt(key).Source, key))
}

// openBucket returns the sample that the series at key would write to a destination if its newest
// bucket closed now. s may be nil.
func (s *Series) openBucket(key, destination []byte) (_ Sample, filled bool) {
	links := s.LinksAt(key)
	i := links.RuleFor(destination)
	if i < 0 {
		return Sample{}, false
	}
	// As in Redis, countnan reports zero for the open bucket, although it would not write that.
	c := Dialect{earlier: true}.compaction(links.Rules[i], s, nil)
	return c.sample(c.start(s.tail.last.Time))
}

// withBucket returns a copy of s that ends with a result of openBucket. It returns s itself if that
// bucket is empty, or is not later than the newest sample.
func (s *Series) withBucket(open Sample, filled bool) *Series {
	if last, exists := s.Last(); !filled || exists && open.Time <= last.Time {
		return s
	}
	extended := s.clone()
	extended.Put(open)
	return extended
}
