package tscmd

import (
	"math"
	"slices"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/timeseries"
)

// These limits bound the time of TS.MADD. Each late sample and each compaction passes over a chunk.
const (
	maxBatch     = 100_000
	maxBatchWork = 10_000 * chunkWork
)

// add implements TS.ADD. Reply: the sample's timestamp, or the newest one if it was ignored.
func add(c *call.WriteCall) {
	w, err := timeseries.ParseAdd(c.Args[2:], c.Clock())
	if failed(&c.Request, err) {
		return
	}
	if s, ok := modify(c, c.Args[1]); ok {
		put(c, c.Args[1], s, &w, "ts.add")
	}
}

// madd implements TS.MADD. Each sample succeeds or fails on its own, and is an effect of its own.
func madd(c *call.WriteCall) {
	switch n := len(c.Args) / 3; {
	case len(c.Args)%3 != 1:
		c.Error(call.ErrArity("ts.madd"))
	case n > maxBatch:
		c.Error(errBatch.Error())
	case acceptsBatch(c):
		c.Array(n)
		limit := c.WorkDone() + maxBatchWork
		for args := range slices.Chunk(c.Args[1:], 3) {
			if c.WorkDone() < limit || c.Shard().Replaying {
				addToExisting(c, args)
			} else {
				c.Error(errBatchWork.Error())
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
	w, err := timeseries.ParseAdd(args[1:], c.Clock())
	switch s := timeseries.Of(c.Modify(key)); {
	case failed(&c.Request, err):
	case s == nil:
		c.Error(errNotSeries.Error())
	case put(c, key, s, &w, "ts.add") && c.Propagating() && len(s.LinksAt(key).Rules) == 0:
		c.Propagate([]byte("TS.ADD"), key, strconv.AppendInt(nil, w.Time, 10), args[2])
	}
}

// increment implements TS.INCRBY and TS.DECRBY.
func increment(c *call.WriteCall, sign float64, event string) {
	w, err := timeseries.ParseIncrement(c.Args[2:], c.Clock())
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
	default:
		put(c, c.Args[1], s, &w, event)
	}
}

// put stores a sample, replies, and reports whether the series has changed. It creates a nil series.
func put(c *call.WriteCall, key []byte, s *timeseries.Series, w *timeseries.Write, event string) bool {
	if s == nil {
		s = timeseries.New(w.Config)
		c.Put(key, keyspace.NewObjectValue(s))
	}
	previous, _ := s.Last()
	if w.Time < previous.Time { // Even a refused duplicate needs its chunk to be decoded.
		c.AddWork(chunkWork)
	}
	sample, changes, err := s.Resolve(w.Sample, w.Override)
	if failed(&c.Request, err) {
		return false
	}
	if !changes {
		c.Int(sample.Time)
		return false
	}
	targets, ok := destinations(c, key, s, func(r timeseries.Rule) bool { return r.Affected(s, sample.Time) })
	if !ok {
		return false
	}
	s.Put(sample)
	propagateSource(c, key, s, timeseries.Change{Sample: sample})
	for _, t := range targets {
		t.update(c, t.AfterPut(s, t.series, sample.Time, previous.Time))
	}
	s.Trim()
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
	if s == nil {
		return
	}
	c.AddWork(chunkWork)
	n, _ := s.Count(change.Time, change.Until)
	if n > 0 {
		targets, ok := destinations(c, key, s, anyRule)
		if !ok {
			return
		}
		first, last := s.Delete(change.Time, change.Until)
		propagateSource(c, key, s, change)
		for _, t := range targets {
			t.update(c, t.AfterDelete(s, t.series, first, last))
		}
		c.Changed('d', "ts.del", key)
	}
	c.Int(int64(n))
}
