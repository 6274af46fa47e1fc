package timeseries

import "github.com/quorate/quorate/rules"

// This file selects between two behaviours of the time series commands. From the feature level
// rules.SeriesAsInRedis on, they parse arguments and treat NaN as Redis does, and free expired
// samples sooner. A log entry must have the same effect in every release, so entries of a lower
// level keep the earlier behaviour. The wrappers below are for callers that have no level.

// A Dialect has the operations whose outcome depends on the feature level. The zero value is that of
// the newest level.
type Dialect struct {
	earlier bool // The level is below rules.SeriesAsInRedis.
}

// DialectAt returns the dialect of a feature level.
func DialectAt(level rules.Level) Dialect { return Dialect{!level.Has(rules.SeriesAsInRedis)} }

// ParseAdd is Dialect.ParseAdd at the newest level, for a missing series.
func ParseAdd(args [][]byte, now int64) (Write, error) {
	return checked(Dialect{}.ParseAdd(args, now))
}

// ParseIncrement is Dialect.ParseIncrement at the newest level, for a missing series.
func ParseIncrement(args [][]byte, now int64) (Write, error) {
	return checked(Dialect{}.ParseIncrement(args, now))
}

// ParseConfig is Dialect.ParseConfig at the newest level.
func ParseConfig(c Config, args [][]byte) (Config, error) { return Dialect{}.ParseConfig(c, args) }

// ParseRule is Dialect.ParseRule at the newest level.
func ParseRule(args [][]byte) (Rule, error) { return Dialect{}.ParseRule(args) }

// ParseRange is Dialect.ParseRange at the newest level.
func ParseRange(args [][]byte, reverse bool) (*Range, error) {
	return Dialect{}.ParseRange(args, reverse)
}

// ParseQuery parses a query as shards receive it. The requests of Gather have the newest dialect,
// and the exported kinds have the earlier one.
func ParseQuery(kind Kind, args [][]byte) (*Query, error) {
	if kind == openBuckets || kind&withBuckets != 0 {
		return parseInternal(kind, args)
	}
	return Dialect{earlier: true}.ParseQuery(kind, args)
}

// Resolve is Dialect.Resolve at the newest level.
func (s *Series) Resolve(in Sample, override Policy) (_ Sample, put bool, err error) {
	return Dialect{}.Resolve(s, in, override)
}

// Apply is Dialect.Apply at the newest level.
func (s *Series) Apply(c Change) { Dialect{}.Apply(s, c) }

// Trim is Dialect.Trim at the newest level.
func (s *Series) Trim() { Dialect{}.Trim(s) }

// AfterPut is Dialect.AfterPut at the newest level.
func (r Rule) AfterPut(source, destination *Series, t, previous int64) []Change {
	return Dialect{}.AfterPut(r, source, destination, t, previous)
}

// AfterDelete is Dialect.AfterDelete at the newest level.
func (r Rule) AfterDelete(source, destination *Series, first, last int64) []Change {
	return Dialect{}.AfterDelete(r, source, destination, first, last)
}
