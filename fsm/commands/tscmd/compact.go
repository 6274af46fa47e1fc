package tscmd

import (
	"fmt"
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/timeseries"
)

// A compaction rule (TS.CREATERULE) aggregates the samples of a source series into a destination
// series. This file updates the destinations when the source is written. The command does not name
// them, and they may be locked or in another shard, so it may have to request them and run again.
//
// A write obtains all destinations before it changes the source, so it updates all of them or fails.
// It does not check the user's permissions for them, because TS.CREATERULE checked both keys.

// A target is a rule with its destination.
type target struct {
	timeseries.Rule
	series *timeseries.Series
}

// A reach tells whether a write needs the destination of a rule, and from which time on.
type reach func(timeseries.Rule) (from int64, needed bool)

// allSamples is the time from which a write needs a whole series.
const allSamples = math.MinInt64

func anyRule(timeseries.Rule) (int64, bool) { return allSamples, true }

// acquire obtains the samples of a linked key from a time on.
func acquire(c *call.WriteCall, key []byte, from int64) bool {
	if from != allSamples {
		if whole, ok := c.AcquireNewest(key, from); !ok || whole || timeseries.Of(c.Peek(key)).Covers(from) {
			return ok
		}
	}
	return c.AcquireLinked(key)
}

// linked returns the series at a key that a rule of the key own names, or nil. If ok is false, it has
// written an error.
func linked(c *call.WriteCall, own, key []byte, from int64) (_ *timeseries.Series, ok bool) {
	switch {
	case acquire(c, key, from):
		return timeseries.Of(c.Visit(c.DB, c.SlotOf(key), key)), true
	case c.Shard().Cluster && c.SlotOf(own) != c.SlotOf(key): // The rule stems from a plain server.
		c.Error(fmt.Sprintf(errSeparated, key))
	default:
		c.Error(errUnavailable)
	}
	return nil, false
}

// destinations returns the wanted rules of a series that still apply. If ok is false, it has written
// an error.
func destinations(c *call.WriteCall, key []byte, s *timeseries.Series, wanted reach) (all []target, ok bool) {
	ok = true
	for _, r := range s.LinksAt(key).Rules {
		switch from, needed := wanted(r); {
		case !needed:
		case !ok:
			acquire(c, r.Destination, from) // The next run then has all of them.
		default:
			var d *timeseries.Series
			if d, ok = linked(c, key, r.Destination, from); d.LinksAt(r.Destination).HasSource(key) {
				all, ok = append(all, target{r, d}), c.Accepts(timeseries.Type, r.Destination)
			}
		}
	}
	return all, ok
}

func (t target) update(c *call.WriteCall, changes []timeseries.Change) {
	if len(changes) == 0 {
		return
	}
	s := timeseries.Of(c.Modify(t.Destination))
	for _, change := range changes {
		if dialect(c).Apply(s, change); c.Transferred(t.Destination) { // Its own shard propagates the change.
			c.RepeatAtOwner(t.Destination, change.Command(t.Destination))
		} else if c.Propagating() {
			c.Propagate(change.Command(t.Destination)...)
		}
	}
	c.Changed('d', "ts.add:dest", t.Destination)
}

// propagateSource replaces the effect of a write to a series with rules by one that does not run them.
// It also replaces that of an ambiguous write.
func propagateSource(c *call.WriteCall, key []byte, s *timeseries.Series, change timeseries.Change, ambiguous bool) {
	if c.Propagating() && (ambiguous || len(s.LinksAt(key).Rules) > 0) {
		c.Propagate(change.Command(key)...)
	}
}
