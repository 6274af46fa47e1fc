package sketchcmd

import (
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/rules"
)

// This file implements the TOPK.* commands. A Top-K sketch lists the K most frequent items, and an
// item that enters a full list expels another. Items compete for counters: an increment may lower,
// or decay, another item's counter, which takes draws from a deterministic random generator. Work
// is counted in steps and limited for each command (limits.go).

const (
	maxIncrement = 100_000
	errIncrement = "TopK: increment must be an integer greater or equal to 0 and smaller or equal to 100000"
)

func parseTopKReserve(p *parser) sketch.TopKOptions {
	p.require(len(p.rest) == 1 || len(p.rest) == 4, call.ErrArity("topk.reserve"))
	o := sketch.TopKOptions{K: p.integer(1, sketch.MaxK, "TopK: invalid k", ""), Width: 8, Depth: 7, Decay: 0.9}
	o.RedisHash = p.redisHash
	if p.more() {
		o.Width = p.integer(1, math.MaxInt64, "TopK: invalid width", "")
		o.Depth = p.integer(1, sketch.MaxDepth, "TopK: invalid depth", "")
		o.Decay = p.float(math.SmallestNonzeroFloat64, 1, "TopK: invalid decay value. must be '<= 1' & '> 0'", "")
	}
	return o
}

func topKAdd(c *call.WriteCall) {
	addToTopK(c, "topk.add", func(p *parser) increment { return increment{p.next(), 1} })
}

func topKIncrBy(c *call.WriteCall) {
	if len(c.Args)%2 != 0 {
		c.Error(call.ErrArity("topk.incrby"))
		return
	}
	addToTopK(c, "topk.incrby", func(p *parser) increment {
		return increment{p.next(), p.integer(0, maxIncrement, errIncrement, "")}
	})
}

func addToTopK(c *call.WriteCall, event string, parse func(*parser) increment) {
	p := newParser(c.Args)
	all := parseAll(p, parse)
	t, ok := modify[*sketch.TopK](c, topK, required)
	if !ok || p.failed(&c.Request) || !admitIncrements(c, t, all) {
		return
	}
	results, ok := applyIncrements(c, t, all)
	if !ok {
		return
	}
	c.Array(len(all))
	for _, expelled := range results {
		if expelled.Count > 0 {
			c.BulkString(expelled.Item)
		} else {
			c.Null()
		}
	}
	changed(c, event)
}

// applyIncrements returns what each increment has expelled. Decay takes an unknown time, so it is
// charged as it happens. If that exceeds the limit, the sketch is restored and the error is written.
func applyIncrements(c *call.WriteCall, t *sketch.TopK, all []increment) (expelled []sketch.Ranked, ok bool) {
	const maxDraws = maxSteps * sequentialPerStep
	var worst, total int64
	for _, in := range all {
		worst += in.n * t.Depth
	}
	var saved *sketch.TopK
	if worst > maxDraws {
		saved = t.Clone().(*sketch.TopK)
	}
	expelled = make([]sketch.Ranked, len(all))
	for i := 0; i < len(all) && total <= maxDraws; i++ {
		r, draws := t.AddCounted(all[i].item, all[i].n)
		expelled[i], total = r, total+draws
	}
	if c.Rules().Has(rules.SketchesAsInRedis) {
		c.AddWork(total / sequentialPerStep)
	}
	if total > maxDraws {
		*t = *saved
		c.Error(errorText(errWork))
	}
	return expelled, total <= maxDraws
}

// admitIncrements checks the limits that are known in advance, or writes the error.
func admitIncrements(c *call.WriteCall, t *sketch.TopK, all []increment) bool {
	const bucketSteps = 3 // For computing the probability of decay.
	var steps, bytes int64
	for _, in := range all {
		steps, bytes = steps+t.Cost()+bucketSteps*t.Depth, bytes+int64(len(in.item))
		steps += sketch.HashCost(t, in.item)
		if !c.Rules().Has(rules.SketchesAsInRedis) {
			steps += in.n * t.Depth
		}
	}
	if !t.Fits(bytes) {
		c.Error(errorText(sketch.ErrTooLarge))
		return false
	}
	return charge(&c.ReadCall, steps)
}

func topKList(c *call.ReadCall) {
	p := newParser(c.Args)
	withCount := p.word("WITHCOUNT")
	if p.require(!p.more(), "WITHCOUNT keyword expected"); p.failed(&c.Request) {
		return
	}
	t, ok := find[*sketch.TopK](c, topK, required)
	if !ok {
		return
	}
	list := t.List()
	if withCount {
		c.Array(2 * len(list))
	} else {
		c.Array(len(list))
	}
	for _, e := range list {
		if c.BulkString(e.Item); withCount {
			c.Int(e.Count)
		}
	}
}

func topKInfo(c *call.ReadCall) {
	if t, ok := find[*sketch.TopK](c, topK, required); ok {
		c.Map(4)
		replyField(c, "k", t.K)
		replyField(c, "width", t.Width)
		replyField(c, "depth", t.Depth)
		c.Simple("decay")
		replyFloat(c, t.Decay)
	}
}
