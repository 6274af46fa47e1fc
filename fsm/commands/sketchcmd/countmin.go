package sketchcmd

import (
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/rules"
)

// This file implements the CMS.* commands. A count-min sketch estimates how often each item has
// occurred. Writes are charged in steps before they change anything (limits.go). The effect of a
// write is the command that append-only files and other regions receive, and omits failed items.
// Checks of c.Rules keep the behavior of log entries from lower feature levels unchanged.

func parseDimensions(p *parser) sketch.CountMinOptions {
	return sketch.CountMinOptions{
		Width: p.integer(1, math.MaxInt64, "CMS: invalid width", ""),
		Depth: p.integer(1, sketch.MaxDepth, "CMS: invalid depth", ""),

		RedisHash: p.redisHash,
	}
}

func parseTolerances(p *parser) sketch.CountMinOptions {
	o := sketch.CountMinFor(p.fraction("CMS: invalid overestimation value", ""), p.fraction("CMS: invalid prob value", ""))
	o.RedisHash = p.redisHash
	return o
}

func countMinIncrBy(c *call.WriteCall) {
	if len(c.Args)%2 != 0 {
		c.Error(call.ErrArity("cms.incrby"))
		return
	}
	p := newParser(c.Args)
	all := parseAll(p, func(p *parser) increment {
		return increment{p.next(), p.integer(0, math.MaxInt64, "CMS: Cannot parse number", "CMS: Number cannot be negative")}
	})
	s, ok := modify[*sketch.CountMin](c, countMin, required)
	if !ok || p.failed(&c.Request) {
		return
	}
	var steps int64
	for _, in := range all {
		steps += 2 * (s.Cost() + sketch.HashCost(s, in.item))
	}
	if !charge(&c.ReadCall, steps) {
		return
	}
	var effect itemEffect
	before, saturated := s.Total(), false
	c.Array(len(all))
	for i, in := range all {
		count, err := s.Add(in.item, in.n)
		overflows := err != nil
		if overflows && c.Rules().Has(rules.SketchesAsInRedis) {
			// The item is part of the effect, so it must not fail where that is replayed.
			s.AddSaturating(in.item, in.n)
			count, err, saturated, overflows = s.Count(in.item), nil, true, !c.Shard().Replaying
		}
		if effect.note(c.Args, 2+2*i, 4+2*i, err); overflows {
			c.Error("CMS: INCRBY overflow")
		} else {
			c.Int(count)
		}
	}
	if s.Total() != before || saturated {
		effect.announce(c, "cms.incrby")
	}
}

func parseCountMinMerge(p *parser) (keys [][]byte, weights []int64) {
	n := p.integer(1, math.MaxInt64, "CMS: invalid numkeys", "CMS: Number of keys must be positive")
	keys = p.take(n, "CMS: wrong number of keys")
	if !p.more() {
		return keys, slices.Repeat([]int64{1}, len(keys))
	}
	p.require(p.word("WEIGHTS"), "CMS: wrong number of keys")
	p.require(int64(len(p.rest)) == n, "CMS: wrong number of keys/weights")
	return keys, parseAll(p, func(p *parser) int64 { return p.integer(math.MinInt64, math.MaxInt64, "CMS: invalid weight value", "") })
}

func countMinMerge(c *call.WriteCall) {
	p := newParser(c.Args)
	keys, weights := parseCountMinMerge(p)
	if p.failed(&c.Request) {
		return
	}
	s, ok := modify[*sketch.CountMin](c, countMin, required)
	if !ok {
		return
	}
	steps := int64(len(keys)) * s.Width * s.Depth
	if c.Rules().Has(rules.SketchesAsInRedis) {
		steps /= sequentialPerStep
	}
	differs := func(source *sketch.CountMin) bool { return source.Width != s.Width || source.Depth != s.Depth }
	switch sources, ok := findSources[*sketch.CountMin](c, countMin, keys); {
	case slices.ContainsFunc(sources, differs):
		c.Error("CMS: width/depth is not equal")
	case !ok || !charge(&c.ReadCall, steps):
	case s.Merge(sources, weights) != nil:
		c.Error("CMS: MERGE overflow")
	default:
		changed(c, "cms.merge")
		c.OK()
	}
}

func countMinInfo(c *call.ReadCall) {
	if s, ok := find[*sketch.CountMin](c, countMin, required); ok {
		c.Map(3)
		replyField(c, "width", s.Width)
		replyField(c, "depth", s.Depth)
		replyField(c, "count", s.Total())
	}
}
