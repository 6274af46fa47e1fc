package tscmd

import (
	"fmt"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/timeseries"
)

// A write obtains all destinations before it changes the source, so it updates all of them or fails.
// It does not check the user's permissions for them, because TS.CREATERULE checked both keys.

// A target is a rule with its destination.
type target struct {
	timeseries.Rule
	series *timeseries.Series
}

func anyRule(timeseries.Rule) bool { return true }

// linked returns the series at a key that a rule of the key own names, or nil. If ok is false, it has
// written an error.
func linked(c *call.WriteCall, own, key []byte) (_ *timeseries.Series, ok bool) {
	switch {
	case c.AcquireLinked(key):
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
func destinations(c *call.WriteCall, key []byte, s *timeseries.Series, wanted func(timeseries.Rule) bool) (all []target, ok bool) {
	ok = true
	for _, r := range s.LinksAt(key).Rules {
		switch {
		case !wanted(r):
		case !ok:
			c.AcquireLinked(r.Destination) // The next run then has all of them.
		default:
			var d *timeseries.Series
			if d, ok = linked(c, key, r.Destination); d.LinksAt(r.Destination).HasSource(key) {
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
		// The shard that owns a transferred key propagates its new value.
		if dialect(c).Apply(s, change); c.Propagating() && !c.Transferred(t.Destination) {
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
