package sketchcmd

import (
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/sketchcmd/sketch"
)

// This file implements the TDIGEST.* reads, such as QUANTILE, CDF and RANK. A t-digest is a compact
// summary of observed numbers, and its distribution answers these queries approximately. The
// command table builds most handlers by passing a parse and a reply function to estimates.

type distribution = *sketch.Distribution

// estimates returns the handler of a command that replies with an estimate for each argument.
func estimates[A any](parse func(*parser) A, reply func(*call.ReadCall, distribution, A)) func(*call.ReadCall) {
	return func(c *call.ReadCall) {
		p := newParser(c.Args)
		all := parseAll(p, parse)
		if d, ok := findDistribution(c, p); ok {
			c.Array(len(all))
			for _, arg := range all {
				reply(c, d, arg)
			}
		}
	}
}

// findDistribution reports an error about the key before one about the other arguments.
func findDistribution(c *call.ReadCall, p *parser) (distribution, bool) {
	t, ok := find[*sketch.TDigest](c, tdigest, required)
	if !ok || p.failed(&c.Request) || !charge(c, t.Cost()+int64(len(c.Args))*observationSteps) {
		return nil, false
	}
	return t.Distribution(), true
}

func parseQuantile(p *parser) float64 {
	return p.float(0, 1, "ERR T-Digest: error parsing quantile", "ERR T-Digest: quantile should be in [0,1]")
}

func parseRank(p *parser) int64 {
	return p.integer(0, math.MaxInt64, "ERR T-Digest: error parsing rank", "ERR T-Digest: rank needs to be non negative")
}

func parseValue(p *parser) float64 {
	return p.float(math.Inf(-1), math.Inf(1), "ERR T-Digest: error parsing value", "")
}

func parseCDF(p *parser) float64 {
	return p.float(math.Inf(-1), math.Inf(1), "ERR T-Digest: error parsing cdf", "")
}

func replyQuantile(c *call.ReadCall, d distribution, q float64) { replyFloat(c, d.Quantile(q)) }
func replyCDF(c *call.ReadCall, d distribution, v float64)      { replyFloat(c, d.CDF(v)) }
func replyRank(c *call.ReadCall, d distribution, v float64)     { c.Int(d.Rank(v, false)) }
func replyRevRank(c *call.ReadCall, d distribution, v float64)  { c.Int(d.Rank(v, true)) }
func replyByRank(c *call.ReadCall, d distribution, r int64)     { replyFloat(c, d.ByRank(r, false)) }
func replyByRevRank(c *call.ReadCall, d distribution, r int64)  { replyFloat(c, d.ByRank(r, true)) }

func tdigestTrimmedMean(c *call.ReadCall) {
	const errRange = "ERR T-Digest: low_cut_percentile and high_cut_percentile should be in [0,1]"
	p := newParser(c.Args)
	low := p.float(0, 1, "ERR T-Digest: error parsing low_cut_percentile", errRange)
	high := p.float(0, 1, "ERR T-Digest: error parsing high_cut_percentile", errRange)
	p.require(low < high, "ERR T-Digest: low_cut_percentile should be lower than high_cut_percentile")
	if d, ok := findDistribution(c, p); ok {
		replyFloat(c, d.TrimmedMean(low, high))
	}
}

func tdigestMin(c *call.ReadCall) {
	if t, ok := find[*sketch.TDigest](c, tdigest, required); ok {
		lowest, _ := t.Range()
		replyFloat(c, lowest)
	}
}

func tdigestMax(c *call.ReadCall) {
	if t, ok := find[*sketch.TDigest](c, tdigest, required); ok {
		_, highest := t.Range()
		replyFloat(c, highest)
	}
}

func tdigestInfo(c *call.ReadCall) {
	if t, ok := find[*sketch.TDigest](c, tdigest, required); ok {
		c.Map(9)
		replyField(c, "Compression", t.Compression)
		replyField(c, "Capacity", t.Capacity())
		replyField(c, "Merged nodes", t.Merged)
		replyField(c, "Unmerged nodes", t.Unmerged)
		replyField(c, "Merged weight", t.Weight-t.Unmerged)
		replyField(c, "Unmerged weight", t.Unmerged)
		replyField(c, "Observations", t.Weight)
		replyField(c, "Total compressions", t.Compressions)
		replyField(c, "Memory usage", t.MemUsage())
	}
}
