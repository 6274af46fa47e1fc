package tscmd

import (
	"math"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/timeseries"
	"github.com/quorate/quorate/rules"
)

// This file adds and deletes the samples of a time series. A compaction rule aggregates the series
// into time buckets, and stores them in a destination series, which each write must update too. An
// effect is the command that append-only files and other regions receive. A dialect is the behavior
// at one feature level. A write is ambiguous if another region's dialect would give it a different
// result, and its outcome is then propagated instead (dialect.go).

// batchLimits bound the time of TS.MADD. Only late samples and compactions count as work.
type batchLimits struct {
	samples             int
	work                int64
	errSamples, errWork timeseries.Error
}

func limitsAt(level rules.Level) batchLimits {
	if level.Has(rules.SeriesAsInRedis) {
		return batchLimits{1_000_000, 500_000_000, errBatch, errBatchWork}
	}
	return batchLimits{100_000, 10_000 * timeseries.ChunkSteps, errEarlierBatch, errEarlierBatchWork}
}

// add implements TS.ADD. Reply: the sample's timestamp, or the newest one if it was ignored.
func add(c *call.WriteCall) {
	w, err := parseWrite(c, timeseries.Dialect.ParseAdd, c.Args[2:])
	if failed(&c.Request, err) {
		return
	}
	if s, ok := modify(c, c.Args[1]); ok {
		put(c, c.Args[1], s, &w, "ts.add")
	}
}

// madd implements TS.MADD. Each sample succeeds or fails on its own, and is an effect of its own.
func madd(c *call.WriteCall) {
	switch n, limits := len(c.Args)/3, limitsAt(c.Rules()); {
	case len(c.Args)%3 != 1:
		c.Error(call.ErrArity("ts.madd"))
	case n > limits.samples:
		c.Error(limits.errSamples.Error())
	case acceptsBatch(c):
		c.Array(n)
		limit := c.WorkDone() + limits.work
		for args := range slices.Chunk(c.Args[1:], 3) {
			if c.WorkDone() < limit || c.Shard().Replaying {
				addToExisting(c, args)
			} else {
				c.Error(limits.errWork.Error())
			}
		}
	}
}

func acceptsBatch(c *call.WriteCall) bool {
	for args := range slices.Chunk(c.Args[1:], 3) {
		if !c.Accepts(timeseries.Type, args[0]) {
			return false
		}
	}
	return true
}

func addToExisting(c *call.WriteCall, args [][]byte) {
	key := args[0]
	w, err := parseWrite(c, timeseries.Dialect.ParseAdd, args[1:])
	switch s := timeseries.Of(c.Modify(key)); {
	case failed(&c.Request, err):
	case s == nil:
		c.Error(errNotSeries.Error())
	case put(c, key, s, &w, "ts.add") && w.needsEffect(c, key, s):
		c.Propagate([]byte("TS.ADD"), key, strconv.AppendInt(nil, w.Time, 10), args[2])
	}
}

// increment implements TS.INCRBY and TS.DECRBY.
func increment(c *call.WriteCall, sign float64, event string) {
	w, err := parseWrite(c, timeseries.Dialect.ParseIncrement, c.Args[2:])
	if failed(&c.Request, err) {
		return
	}
	s, ok := modify(c, c.Args[1])
	var last timeseries.Sample
	if s != nil {
		last, _ = s.Last()
	}
	switch w.Value = last.Value + float64(sign*w.Value); {
	case !ok:
	case w.Time < last.Time:
		c.Error(errNotNewest.Error())
	case math.IsNaN(last.Value):
		c.Error(errNaN.Error())
	case put(c, c.Args[1], s, &w, event) && w.needsEffect(c, c.Args[1], s):
		c.Propagate(withTimestamp(c.Args, w.TimeArg, w.Time)...)
	}
}

// put stores a sample, replies, and reports whether the series has changed. It creates a nil series.
func put(c *call.WriteCall, key []byte, s *timeseries.Series, w *write, event string) bool {
	if s == nil {
		if failed(&c.Request, w.Config.Check()) {
			return false
		}
		s = timeseries.New(w.Config)
		if c.Put(key, keyspace.NewObjectValue(s)); w.ambiguous {
			c.Propagate(s.HeaderCommand(key)...)
		}
	}
	d := dialect(c)
	previous, _ := s.Last()
	if losesSummary(c, s, timeseries.Change{Sample: w.Sample}) {
		return false
	}
	c.AddWork(d.PutCost(s, w.Time)) // Even a refused duplicate needs its chunk to be decoded.
	sample, changes, err := w.resolve(c, s)
	if failed(&c.Request, err) {
		return false
	}
	if !changes {
		c.Int(sample.Time)
		return false
	}
	targets, ok := destinations(c, key, s, func(r timeseries.Rule) (int64, bool) {
		if !r.Affected(s, sample.Time) {
			return 0, false
		}
		return d.FirstChanged(r, s, sample.Time), true
	})
	if !ok {
		return false
	}
	s.Put(sample)
	propagateSource(c, key, s, timeseries.Change{Sample: sample}, w.ambiguous)
	for _, t := range targets {
		c.AddWork(d.RuleCost(t.Rule, s, t.series, min(sample.Time, previous.Time)))
		t.update(c, d.AfterPut(t.Rule, s, t.series, sample.Time, previous.Time))
	}
	d.Trim(s)
	c.Changed('d', event, key)
	c.Int(sample.Time)
	return true
}

// del implements TS.DEL. Reply: the number of deleted samples.
func del(c *call.WriteCall) {
	key := c.Args[1]
	change, err := timeseries.ParseDelete(c.Args[2:])
	if failed(&c.Request, err) {
		return
	}
	s := modifyExisting(c, key)
	if s == nil || !mayDelete(c, key, s, change.Time) || losesSummary(c, s, change) {
		return
	}
	c.AddWork(timeseries.ChunkSteps)
	n, _ := s.Count(change.Time, change.Until)
	if n > 0 {
		targets, ok := destinations(c, key, s, anyRule)
		if !ok {
			return
		}
		first, last := s.Delete(change.Time, change.Until)
		propagateSource(c, key, s, change, false)
		for _, t := range targets {
			c.AddWork(timeseries.ChunkSteps)
			t.update(c, dialect(c).AfterDelete(t.Rule, s, t.series, first, last))
		}
		c.Changed('d', "ts.del", key)
	}
	c.Int(int64(n))
}

// losesSummary writes an error if a client's change would make a rule forget samples.
func losesSummary(c *call.WriteCall, s *timeseries.Series, change timeseries.Change) bool {
	loses := s.LosesSummary(change) && !s.Expired(change.Time) && !c.Shard().Replaying
	if loses {
		c.Error(errSummarized.Error())
	}
	return loses
}

// mayDelete writes an error if a deletion reaches expired samples whose buckets it cannot correct.
func mayDelete(c *call.WriteCall, key []byte, s *timeseries.Series, from int64) bool {
	if !s.Expired(from) || !c.Rules().Has(rules.SeriesAsInRedis) || c.Shard().Replaying {
		return true
	}
	targets, ok := destinations(c, key, s, anyRule)
	if ok && len(targets) > 0 {
		c.Error(errDeleteExpired.Error())
	}
	return ok && len(targets) == 0
}
