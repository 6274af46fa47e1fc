package timeseries

import (
	"bytes"
	"math"
	"slices"
)

const maxAggregators = 16

// RangeSyntax describes the arguments of ParseRange for command tables.
const RangeSyntax = "from to [LATEST] [FILTER_BY_TS timestamp [timestamp ...]] [FILTER_BY_VALUE min max] " +
	"[COUNT count] [ALIGN alignment] [AGGREGATION aggregators duration] [BUCKETTIMESTAMP position] [EMPTY]"

// ParseRange parses the arguments of TS.RANGE that follow the key.
func ParseRange(args [][]byte, reverse bool) (*Range, error) {
	p := rangeParser{parser: parser{rest: args}, q: &Range{reverse: reverse}}
	p.bounds()
	p.options()
	return p.q, p.finish()
}

type rangeParser struct {
	parser
	q              *Range
	hasFrom, hasTo bool
	dependent      Error // The name of an option that needs AGGREGATION.
}

func (p *rangeParser) bounds() {
	p.q.count = math.MaxInt64
	p.q.from, p.hasFrom = p.bound(errFrom)
	p.q.to, p.hasTo = p.bound(errTo)
}

// options reads options up to the first argument that is not one.
func (p *rangeParser) options() {
	for q := p.q; ; {
		switch {
		case p.accept("LATEST"):
			q.Latest = true
		case p.accept("COUNT"):
			q.count = p.natural(errCount)
			p.require(q.count > 0, errCount)
		case p.accept("FILTER_BY_TS"):
			q.times = p.times()
		case p.accept("FILTER_BY_VALUE"):
			q.byValue, q.low, q.high = true, p.float(errMin), p.float(errMax)
			p.require(!math.IsNaN(q.low), errMin)
			p.require(!math.IsNaN(q.high), errMax)
		case p.accept("AGGREGATION"):
			q.aggregators, q.buckets.Duration = p.aggregators(), p.duration()
		case p.accept("ALIGN"):
			p.dependent, q.buckets.Align = "ALIGN", p.alignment()
		case p.accept("BUCKETTIMESTAMP"):
			i := p.choice(errBucketTime, "-", "~", "+", "start", "mid", "end", "low", "mid", "high")
			p.dependent, q.halves = "BUCKETTIMESTAMP", int64(i%3)
		case p.accept("EMPTY"):
			p.dependent, q.empty = "EMPTY", true
		default:
			return
		}
	}
}

func (p *parser) atNumber() bool {
	return p.more() && len(bytes.TrimLeft(p.rest[0], "0123456789")) == 0
}

func (p *rangeParser) times() (all []int64) {
	for p.atNumber() {
		all = append(all, p.natural(errTimes))
	}
	p.require(all != nil, errTimes)
	slices.Sort(all)
	return all
}

func (p *rangeParser) aggregators() (all []Aggregator) {
	names := bytes.SplitN(p.next(), []byte(","), maxAggregators+1)
	p.require(len(names) <= maxAggregators, errQueryLimit)
	for _, name := range names {
		i := indexOf(name, aggregatorNames...)
		p.require(i >= 0, errAggregator)
		all = append(all, Aggregator(i))
	}
	return all
}

func (p *rangeParser) alignment() int64 {
	switch {
	case p.accept("-", "start"):
		p.require(p.hasFrom, errAlignStart)
		return p.q.from
	case p.accept("+", "end"):
		p.require(p.hasTo, errAlignEnd)
		return p.q.to
	}
	return p.time(errAlign)
}

func (p *rangeParser) finish() error {
	if p.end() == nil && p.dependent != "" && p.q.aggregators == nil {
		return p.dependent + " parameter can only be used with AGGREGATION"
	}
	return p.err
}
