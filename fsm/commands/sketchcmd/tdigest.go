package sketchcmd

import (
	"cmp"
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
	"github.com/quorate/quorate/rules"
)

// This file implements the TDIGEST.* writes. A t-digest estimates quantiles from a bounded number
// of nodes, each of which summarizes nearby observations. A higher compression allows more nodes.
// Work is counted in steps and limited for each command (limits.go). Checks of the feature level
// keep the results of log entries from lower levels unchanged.

const (
	defaultCompression = 100
	observationSteps   = 32 // An observation's share of the next compression.
	mergeSteps         = 4  // For each node that is merged in batches.

	errKeyword = "ERR T-Digest: wrong keyword"
	errWeight  = "ERR T-Digest: overflow detected"
)

func parseCompression(p *parser) int64 {
	n := p.integer(1, math.MaxInt64, "ERR T-Digest: error parsing compression parameter",
		"ERR T-Digest: compression parameter needs to be a positive integer")
	p.require(n <= sketch.MaxCompression, "ERR T-Digest: compression parameter must not exceed 25000")
	return n
}

func parseTDigestCreate(p *parser) sketch.TDigestOptions {
	if !p.more() {
		return sketch.TDigestOptions{Compression: defaultCompression}
	}
	p.require(len(p.rest) == 2, call.ErrArity("tdigest.create"))
	p.require(p.word("COMPRESSION"), errKeyword)
	return sketch.TDigestOptions{Compression: parseCompression(p)}
}

func tdigestAdd(c *call.WriteCall) {
	p := newParser(c.Args)
	values := parseAll(p, func(p *parser) float64 {
		return p.float(-math.MaxFloat64, math.MaxFloat64, "ERR T-Digest: error parsing val parameter",
			"ERR T-Digest: val parameter needs to be a finite number")
	})
	switch t, ok := modify[*sketch.TDigest](c, tdigest, required); {
	case !ok || p.failed(&c.Request) || !charge(&c.ReadCall, int64(len(values))*observationSteps):
	case t.Add(values...) != nil:
		c.Error(errWeight)
	default:
		changed(c, "tdigest.add")
		c.OK()
	}
}

func tdigestReset(c *call.WriteCall) {
	if t, ok := modify[*sketch.TDigest](c, tdigest, required); ok {
		c.AddWork(t.Bytes() / bytesPerStep)
		t.Reset()
		changed(c, "tdigest.reset")
		c.OK()
	}
}

// parseTDigestMerge returns a compression of zero if none is given.
func parseTDigestMerge(p *parser, level rules.Level) (keys [][]byte, compression int64, override bool) {
	n := p.integer(1, math.MaxInt64, "ERR T-Digest: error parsing numkeys", "ERR T-Digest: numkeys needs to be a positive integer")
	keys = p.take(n, call.ErrArity("tdigest.merge"))
	for p.more() {
		switch {
		case p.word("COMPRESSION"):
			if n := parseCompression(p); compression == 0 || !level.Has(rules.SketchesAsInRedis) {
				compression = n
			}
		case p.word("OVERRIDE"):
			override = true
		default:
			p.fail(errKeyword)
		}
	}
	return keys, compression, override
}

func tdigestMerge(c *call.WriteCall) {
	p := newParser(c.Args)
	keys, compression, override := parseTDigestMerge(p, c.Rules())
	if p.failed(&c.Request) {
		return
	}
	old, ok := modify[*sketch.TDigest](c, tdigest, optional)
	if !ok {
		return
	}
	sources, ok := findSources[*sketch.TDigest](c, tdigest, keys)
	if !ok {
		return
	}
	if old != nil && !override {
		sources, compression = append(sources, old), cmp.Or(compression, old.Compression)
	}
	o, ok := admitMerge(c, old, sources, compression)
	if !ok {
		return
	}
	merge := sketch.MergeTDigests
	if c.Rules().Has(rules.SketchesAsInRedis) {
		merge = sketch.MergeTDigestsInBatches
	}
	t, err := merge(o, sources)
	if err != nil {
		c.Error(errWeight)
		return
	}
	tdigest.store(c, t)
	changed(c, "tdigest.merge")
	c.OK()
}

// admitMerge returns the options of the digest that replaces old, or writes the error for a limit.
func admitMerge(c *call.WriteCall, old *sketch.TDigest, sources []*sketch.TDigest, compression int64) (sketch.TDigestOptions, bool) {
	var steps, largest int64
	for _, s := range sources {
		if largest = max(largest, s.Compression); c.Rules().Has(rules.SketchesAsInRedis) {
			steps += mergeSteps * (s.Merged + s.Unmerged)
		} else {
			steps += s.Cost()
		}
	}
	o := sketch.TDigestOptions{Compression: cmp.Or(compression, largest)}
	return o, charge(&c.ReadCall, steps) && (old != nil && old.Bytes() >= o.Bytes() || reserve(c, o.Bytes()))
}
