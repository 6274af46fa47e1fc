package tscmd

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/timeseries"
)

// This file preserves the compaction rules (TS.CREATERULE) of a time series that is renamed. A
// rule's source and destination each store the other's key (their links), and the rule applies only
// while they agree.
//
// RENAME writes the new name into both ends of each rule, and then moves the series. Its effects have
// the same order. A replayed RENAME therefore finds no links that are valid at the old key, and needs
// no third key, which a secondary region may hold in another shard.

// relink implements call.Family.Relink. Rules that have ended are dropped, because the new name could
// revive them.
func relink(c *call.WriteCall, from, to []byte) bool {
	s, own := modifyLinked(c, from)
	if s == nil || !c.Accepts(timeseries.Type, to) {
		return false
	}
	own = renamed(own, from, to)
	if failed(&c.Request, own.Check()) {
		return false
	}
	for _, key := range own.Others() {
		if separates(c, to, key) {
			c.Error(errCrossSlot)
			return false
		}
		if !c.Accepts(timeseries.Type, key) {
			return false
		}
	}
	for _, key := range own.Others() {
		other := timeseries.Of(c.Modify(key))
		storeLinks(other, renamed(other.LinksAt(key), from, to))
		if !c.Transferred(key) { // Otherwise, its own shard propagates the new value.
			c.Propagate(other.HeaderCommand(key)...)
		}
		c.Modified(key)
	}
	storeLinks(s, own)
	c.Propagate(s.HeaderCommand(from)...)
	return true
}

// renamed returns the links after a rename. A rule with the overwritten key ends.
func renamed(l timeseries.Links, from, to []byte) timeseries.Links {
	to = append([]byte{}, to...)
	if bytes.Equal(l.Self, from) {
		l.Self = to
	}
	if l.HasSource(to) {
		l.Source = nil
	} else if l.HasSource(from) {
		l.Source = to
	}
	l.Rules = slices.DeleteFunc(slices.Clone(l.Rules), func(r timeseries.Rule) bool { return bytes.Equal(r.Destination, to) })
	if i := l.RuleFor(from); i >= 0 {
		l.Rules[i].Destination = to
	}
	return l
}
