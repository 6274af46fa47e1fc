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
// An imported rule starts with Redis's running aggregate as its carry, which also covers unexpired
// samples. As in Redis, a change to the samples that a carry covers discards it, and the bucket is
// computed from those that remain.

// A carry stands for the samples of a bucket up to a time. It is immutable, and may have only the
// fields of the summary that the rule's aggregator needs.
type carry struct {
	summary
	until int64
}

// maxCarried limits the counts of a carry, so that sums of them do not overflow.
const maxCarried = 1 << 52

func (r Rule) carries() bool { return r.carry != nil }

// FromNow returns the rule as Redis creates it: it ignores the samples that the source already has.
func (r Rule) FromNow(source *Series) Rule {
	if last, exists := source.Last(); exists {
		r.carry = &carry{until: last.Time}
	}
	return r
}

// Level implements keyspace.Leveled.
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

// intact returns the time from which the rule knows all samples.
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
		return nil // The destination has a better result than the remaining samples give.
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

// outlived reports whether a rule no longer needs its carry.
func (s *Series) outlived(r Rule) bool {
	if s.provisional(r) {
		return r.carry.until < r.start(s.tail.last.Time)
	}
	return r.Aggregator != aggTWA && r.carry.until < r.start(s.cutoff())
}

// inheritCarries completes a header from a region at a lower level, which still has the samples that
// the local series has freed.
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
// samples were deleted.
func (s *Series) LosesSummary(c Change) bool {
	newest, to := s.tail.last.Time, max(c.Time, c.Until)
	return slices.ContainsFunc(s.config.Links.Rules, func(r Rule) bool {
		if !r.carries() || s.provisional(r) {
			return false
		}
		start, until := max(r.start(r.carry.until), 0), r.carry.until
		switch {
		case c.Deletes && c.Time <= start && to >= until:
			return false
		case c.Deletes && to >= newest: // A carry needs a later sample.
			_, remains := (&reader{series: s}).seek(until, c.Time-1, false)
			return !remains && r.start(c.Time) <= until
		}
		return c.Time <= until && to >= start && r.start(newest) <= until
	})
}

// changing must be called when the samples in a range change.
func (s *Series) changing(from, to int64) {
	s.dropCarries(func(r Rule) bool { return from <= r.carry.until && to >= r.start(r.carry.until) })
}

func (c *carry) floats() []*float64 {
	return []*float64{&c.first.Value, &c.last.Value, &c.sum, &c.min, &c.max, &c.deviations, &c.area}
}

// appendCarries extends a header. It appends nothing for a series that release 0.7.0 can hold.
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
