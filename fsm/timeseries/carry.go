package timeseries

import (
	"math"
	"slices"

	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
)

// Redis keeps a running aggregate for the open bucket of a rule, and may already have freed the
// samples. An imported rule therefore carries that aggregate until its bucket closes. As in Redis,
// a change to the samples that it covers discards it, and the bucket is computed from those that
// remain.

// A carry stands for the samples of a bucket up to a time. It is immutable, and has only the fields
// of the summary that the rule's aggregator needs.
type carry struct {
	summary
	until int64
}

// maxCarried limits the counts of a carry, so that sums of them fit into 32 bits.
const maxCarried = 1 << 30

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

// ruleBucket summarizes a whole bucket of the rule.
func (c *compaction) ruleBucket(start int64) bucket {
	b := c.bucket(start, c.Duration, 0, MaxTime)
	if c.carries() && c.start(c.carry.until) == start {
		later := c.summarize(c.carry.until+1, b.to)
		b.summary, b.carried = c.carry.summary, true
		b.merge(&later)
	}
	return b
}

// dropCarries discards each carry for which outdated returns true.
func (s *Series) dropCarries(outdated func(Rule) bool) {
	for i, r := range s.config.Links.Rules {
		if r.carries() && outdated(r) {
			c := *s.config
			c.Links.Rules = slices.Clone(c.Links.Rules)
			c.Links.Rules[i].carry, s.config = nil, &c
		}
	}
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
		c.count, c.nans = int(readUpTo(r, maxCarried)), int(readUpTo(r, maxCarried))
		c.first.Time, c.last.Time = readTime(r), readTime(r)
		for _, f := range c.floats() {
			*f = math.Float64frombits(r.Number())
		}
		all[i].carry = c
	}
}
