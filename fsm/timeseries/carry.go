package timeseries

import (
	"math"
	"slices"

	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
)

// A compaction rule (TS.CREATERULE) aggregates each time bucket of a series into one sample of
// another. Retention frees old chunks of samples, so a rule keeps a summary of those that it still
// needs: its "carry".
//
// A bucket may be much longer than the retention. Before chunks are freed, each rule therefore adds
// them to its carry. One is enough, because only one bucket with expired samples can still change.
//
// A rule that is imported from Redis starts with Redis's running aggregate as its carry, which also
// covers unexpired samples. As in Redis, a change to the samples that a carry covers discards it,
// and the bucket is computed from those that remain.
//
// The time-weighted average (aggTWA) is a special case. It measures the area under the line that
// connects the samples, skipping NaN values, so a bucket also depends on the last number before it.

// A carry stands for the samples of a bucket up to a time. It is immutable, and may have only the
// fields of the summary that the rule's aggregator needs.
type carry struct {
	summary
	until int64
}

// maxCarried limits the counts of a carry, so that sums of them do not overflow.
const maxCarried = 1 << 52

func (r Rule) carries() bool { return r.carry != nil }

// FromNow returns the rule as Redis creates it: it ignores the samples that the source already has,
// because an empty carry stands for them. It is used to replay a TS.CREATERULE that Redis has run.
func (r Rule) FromNow(source *Series) Rule {
	if last, exists := source.Last(); exists {
		r.carry = &carry{until: last.Time}
	}
	return r
}

// Level implements keyspace.Leveled. Nodes below the feature level rules.RedisModules cannot decode
// a carry.
func (s *Series) Level() int {
	if slices.ContainsFunc(s.config.Links.Rules, Rule.carries) {
		return int(rules.RedisModules)
	}
	return Type.Level
}

// ruleBucket summarizes a bucket of the rule up to a time.
func (c *compaction) ruleBucket(start, to int64) bucket {
	b := newBucket(start, c.Duration, 0, to)
	from := b.from
	if c.carries() && c.start(c.carry.until) == start {
		b.summary, b.carried, from = c.carry.summary, true, c.carry.until+1
	}
	c.accumulate(&b.summary, from, b.to)
	return b
}

// intact returns the time from which the rule knows all samples: either retention has freed none of
// them (Series.intact), or the carry stands for the freed ones.
func (c *compaction) intact() int64 {
	if c.carries() {
		return min(c.series.intact, max(c.start(c.carry.until), 0))
	}
	return c.series.intact
}

// carryUntil returns the carry that the rule needs if the samples up to a time are freed, or nil.
func (c *compaction) carryUntil(until int64) *carry {
	if c.Aggregator == aggTWA { // The line continues from the last number, however old that is.
		if last := c.around(until + 1).before; !math.IsNaN(last.Value) {
			until = last.Time
		}
	}
	start := c.start(until)
	switch {
	case c.carries() && c.carry.until >= until:
		return c.carry
	case max(start, 0) < c.intact() && start < c.start(c.series.tail.last.Time):
		// The bucket is closed, and has already lost samples that no carry covers. The destination
		// has a better result than the remaining samples give.
		return nil
	}
	b := c.ruleBucket(start, until)
	next := &carry{b.summary, until}
	if c.Aggregator == aggTWA {
		next.summary = c.line(&b)
	}
	next.count, next.nans = min(b.count, maxCarried), min(b.nans, maxCarried)
	for _, f := range next.floats() {
		if math.IsNaN(*f) {
			*f = math.NaN() // The bits of a computed NaN depend on the processor.
		}
	}
	return next
}

// provisional reports whether a rule has an imported carry that a late sample can still discard.
func (s *Series) provisional(r Rule) bool {
	return r.carries() && r.carry.until >= max(s.cutoff(), s.intact)
}

// outlived reports whether a rule no longer needs its carry. A provisional carry is needed until a
// later bucket has a sample. Any other is needed until its whole bucket has expired, and can no
// longer change. A time-weighted average needs it even then, for the last number.
func (s *Series) outlived(r Rule) bool {
	if s.provisional(r) {
		return r.carry.until < r.start(s.tail.last.Time)
	}
	return r.Aggregator != aggTWA && r.carry.until < r.start(s.cutoff())
}

// inheritCarries copies the carries of the local series to s, a header (the settings and rules,
// without samples) that is about to replace the local one. A region at a lower feature level sends
// headers without carries, because it still has the samples. If the local series has freed those,
// its carries are its only record of them.
func (s *Series) inheritCarries(local *Series) {
	for i, r := range s.config.Links.Rules {
		for _, own := range local.config.Links.Rules {
			if s.intact < local.intact && !r.carries() && own.Buckets == r.Buckets && own.Aggregator == r.Aggregator {
				s.setCarry(i, own.carry)
				break
			}
		}
	}
}

// setCarry changes rule i without affecting clones.
func (s *Series) setCarry(i int, to *carry) {
	c := *s.config
	c.Links.Rules = slices.Clone(c.Links.Rules)
	c.Links.Rules[i].carry, s.config = to, &c
}

// dropCarries discards each carry for which outdated returns true.
func (s *Series) dropCarries(outdated func(Rule) bool) {
	for i, r := range s.config.Links.Rules {
		if r.carries() && outdated(r) {
			s.setCarry(i, nil)
		}
	}
}

// LosesSummary reports whether a change would discard the only record of the freed samples of an
// open bucket. Their times are writable again after the retention was raised, or after the newest
// samples were deleted. Write commands refuse such a change, because the rule would then compute
// the bucket without those samples.
func (s *Series) LosesSummary(c Change) bool {
	newest, to := s.tail.last.Time, max(c.Time, c.Until)
	return slices.ContainsFunc(s.config.Links.Rules, func(r Rule) bool {
		if !r.carries() || s.provisional(r) {
			return false
		}
		start, until := max(r.start(r.carry.until), 0), r.carry.until
		switch {
		case c.Deletes && c.Time <= start && to >= until:
			return false // The client deletes all samples that the carry stands for.
		case c.Deletes && to >= newest:
			// Delete drops a carry that ends after the newest remaining sample.
			_, remains := (&reader{series: s}).seek(until, c.Time-1, false)
			return !remains && r.start(c.Time) <= until
		}
		// The change touches the carry's samples, and no later bucket has begun.
		return c.Time <= until && to >= start && r.start(newest) <= until
	})
}

// changing discards the carries that cover any part of a range, because a summary cannot be
// corrected. It must be called when the samples in that range change.
func (s *Series) changing(from, to int64) {
	s.dropCarries(func(r Rule) bool { return from <= r.carry.until && to >= r.start(r.carry.until) })
}

func (c *carry) floats() []*float64 {
	return []*float64{&c.first.Value, &c.last.Value, &c.sum, &c.min, &c.max, &c.deviations, &c.area}
}

// appendCarries appends the rules' carries to the encoded header of a series. It appends nothing if
// there are none, so that release 0.7.0 can still read such a series.
func appendCarries(b []byte, all []Rule) []byte {
	for i, r := range all {
		if c := r.carry; c != nil {
			b = wire.AppendNumbers(b, uint64(i), uint64(c.until), uint64(c.count), uint64(c.nans),
				uint64(c.first.Time), uint64(c.last.Time))
			for _, f := range c.floats() {
				b = wire.AppendNumbers(b, math.Float64bits(*f))
			}
		}
	}
	return b
}

func readCarries(r *wire.Reader, all []Rule) {
	for len(r.Rest) > 0 && len(all) > 0 && !r.Bad {
		i, c := readUpTo(r, uint64(len(all)-1)), &carry{until: readTime(r)}
		c.count, c.nans = readUpTo(r, maxCarried), readUpTo(r, maxCarried)
		c.first.Time, c.last.Time = readTime(r), readTime(r)
		for _, f := range c.floats() {
			*f = math.Float64frombits(r.Number())
		}
		all[i].carry = c
	}
}
