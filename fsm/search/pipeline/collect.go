package pipeline

import (
	"slices"

	"github.com/quorate/quorate/fsm/search/expr"
	"github.com/quorate/quorate/fsm/search/meter"
	"github.com/quorate/quorate/internal/wire"
)

// This file reduces one shard's matches of FT.SEARCH or FT.AGGREGATE to what the client's node
// needs for merging. A plan is the query's list of steps. The shard runs APPLY and FILTER on each
// row, up to the first step that needs all rows. For that step, it keeps only its best rows or the
// states of its groups. Early columns are those that these steps read. The others are loaded only
// for the rows that are kept.

// A Collector runs a shard's part of a plan.
type Collector struct {
	m      *meter.Meter
	each   []Step
	groups *groups // If it is nil, best is used.
	best   Top[*Row]
	spare  *Row
	count  uint64 // The rows that have passed all filters.
}

// NewCollector returns an empty collector, which reports errors through m.
func NewCollector(p *Plan, m *meter.Meter) *Collector {
	each, partial, _ := p.split()
	c := &Collector{m: m, each: each}
	if a := partial.Arrange; a != nil {
		c.best = Top[*Row]{Limit: a.Offset + a.Count, Compare: a.compare}
	} else {
		c.groups = newGroups(partial.Group, m)
	}
	return c
}

// CountOnly records the number of matches and returns true, if the plan needs nothing else.
func (c *Collector) CountOnly(matches uint64) bool {
	if len(c.each) > 0 || c.groups != nil || c.best.Limit > 0 {
		return false
	}
	c.count = matches
	return true
}

// Add processes a match whose early columns are set. It does not retain row.
func (c *Collector) Add(row *Row) {
	for _, step := range c.each {
		if !step.passes(c.m, row) {
			return
		}
	}
	switch c.count++; {
	case c.groups != nil:
		c.groups.add(row)
	case c.best.Admits(row) && c.m.Keep(row.size()):
		kept := c.spare
		if kept == nil {
			kept = &Row{}
		}
		*kept = Row{Key: row.Key, Doc: row.Doc, Values: append(kept.Values[:0], row.Values...)}
		if c.spare = c.best.Add(kept); c.spare != nil {
			c.m.Keep(-c.spare.size())
		}
	}
}

// Rows returns the documents that the shard will send, so that their other columns can be set.
func (c *Collector) Rows() []*Row { return c.best.Items }

// Append implements Part.
func (c *Collector) Append(dst []byte) []byte {
	if dst = wire.AppendNumbers(dst, c.count); c.groups != nil {
		return c.groups.append(dst)
	}
	slices.SortFunc(c.best.Items, c.best.Compare) // Shards sort in parallel, which speeds up the merge.
	for _, row := range c.best.Items {
		dst = expr.ListOf(row.Values...).Append(wire.AppendBytes(dst, row.Key))
	}
	return dst
}
