package tscmd

import (
	"reflect"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/rules"
)

// Time series commands have two dialects: from feature level rules.SeriesAsInRedis on, they parse
// arguments and treat NaN as Redis does. This file selects the dialect for a write, which may be
// replayed from an append-only file, a replicated server or another region.
//
// A replayed command must mean what it meant to its sender. The senders that have the earlier hash
// for sketches also have the earlier dialect. They include all other regions, whose levels are not
// known. If the dialects disagree about a write, those regions get its outcome as TS._APPLY.

var earlier, newest = timeseries.DialectAt(rules.TimeSeries), timeseries.DialectAt(rules.Newest)

// dialect returns the dialect of the log entry.
func dialect(c *call.WriteCall) timeseries.Dialect { return timeseries.DialectAt(c.Rules()) }

// senderDialect returns the dialect for the arguments of a write, and for its duplicate policy.
func senderDialect(c *call.WriteCall) timeseries.Dialect {
	if c.Shard().EarlierHash {
		return earlier
	}
	return dialect(c)
}

// interpret calls read with the sender's dialect. If other regions would get another result, it
// sets *ambiguous.
func interpret[T any](c *call.WriteCall, ambiguous *bool, read func(timeseries.Dialect) (T, error)) (T, error) {
	d := senderDialect(c)
	result, err := read(d)
	if err == nil && d != earlier && c.Regions().Configured() {
		other, refusal := read(earlier)
		*ambiguous = *ambiguous || refusal != nil || !reflect.DeepEqual(result, other)
	}
	return result, err
}

// A write is a sample to put.
type write struct {
	timeseries.Write
	ambiguous bool // See interpret.
}

// A writeParser is ParseAdd or ParseIncrement of a dialect.
type writeParser func(timeseries.Dialect, [][]byte, int64) (timeseries.Write, error)

func parseWrite(c *call.WriteCall, parse writeParser, args [][]byte) (w write, err error) {
	w.Write, err = interpret(c, &w.ambiguous, func(d timeseries.Dialect) (timeseries.Write, error) {
		return parse(d, args, c.Clock())
	})
	return w, err
}

// needsEffect reports whether put has left it to the command to propagate the write. s may be nil.
func (w *write) needsEffect(c *call.WriteCall, key []byte, s *timeseries.Series) bool {
	return c.Propagating() && !w.ambiguous && len(s.LinksAt(key).Rules) == 0
}

// resolve returns the sample to put, or the one that makes the write unnecessary.
func (w *write) resolve(c *call.WriteCall, s *timeseries.Series) (_ timeseries.Sample, changes bool, _ error) {
	type outcome struct {
		sample  timeseries.Sample
		changes bool
	}
	o, err := interpret(c, &w.ambiguous, func(d timeseries.Dialect) (o outcome, err error) {
		o.sample, o.changes, err = d.Resolve(s, w.Sample, w.Override)
		return o, err
	})
	return o.sample, o.changes, err
}
