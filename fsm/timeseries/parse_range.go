package timeseries

import (
	"bytes"
	"math"
	"slices"
)

// This file parses the time range and the options of TS.RANGE and TS.REVRANGE. The parser keeps its
// first error and then has no arguments left, so the steps need not check for errors.
//
// The accepted syntax depends on the cluster's feature level (the Dialect), so that all nodes agree
// during an upgrade. From rules.SeriesAsInRedis on, it follows Redis: empty arguments between
// options are skipped, the first of a repeated option counts, and BUCKETTIMESTAMP and EMPTY are
// accepted without AGGREGATION. Below that level, p.earlier is set, and the last repetition counts.

const maxAggregators = 16

// RangeSyntax describes the arguments of ParseRange for command tables.
const RangeSyntax = "from to [LATEST] [FILTER_BY_TS timestamp [timestamp ...]] [FILTER_BY_VALUE min max] " +
	"[COUNT count] [ALIGN alignment] [AGGREGATION aggregators duration] [BUCKETTIMESTAMP position] [EMPTY]"

// ParseRange parses the arguments of TS.RANGE that follow the key.
func (d Dialect) ParseRange(args [][]byte, reverse bool) (*Range, error) {
	p := rangeParser{parser: parser{Dialect: d, rest: args}, q: &Range{dialect: d, reverse: reverse}}
	p.bounds()
	p.options()
	return p.q, p.finish()
}

type rangeParser struct {
	parser
	q              *Range
	hasFrom, hasTo bool  // Whether the bound is a timestamp, as opposed to - or +.
	dependent      Error // The name of an option that needs AGGREGATION.
}

func (p *rangeParser) bounds() {
	p.q.count = math.MaxInt64
	p.q.from, p.hasFrom = p.bound(errFrom)
	p.q.to, p.hasTo = p.bound(errTo)
}

var rangeWords = []string{
	"LATEST", "COUNT", "FILTER_BY_TS", "FILTER_BY_VALUE", "AGGREGATION", "ALIGN", "BUCKETTIMESTAMP", "EMPTY",
}

// options reads options up to the first argument that is not one. Each is read into a copy of the
// query, so that a repetition can be validated and then ignored.
func (p *rangeParser) options() {
	for p.skipEmpty(); p.more(); p.skipEmpty() {
		i, q := indexOf(p.rest[0], rangeWords...), *p.q
		if i < 0 {
			return
		}
		p.next()
		if p.option(&q, rangeWords[i]); p.applies(rangeWords[i]) {
			*p.q = q
		}
	}
}

// option reads the arguments of an option into q.
func (p *rangeParser) option(q *Range, word string) {
	switch word {
	case "LATEST":
		q.Latest = true
	case "COUNT":
		q.count = p.natural(errCount)
		p.require(q.count > 0, errCount)
	case "FILTER_BY_TS":
		q.times = p.times()
	case "FILTER_BY_VALUE":
		q.byValue, q.low, q.high = true, p.float(errMin), p.float(errMax)
		p.require(!math.IsNaN(q.low), errMin)
		p.require(!math.IsNaN(q.high), errMax)
	case "AGGREGATION":
		q.aggregators, q.buckets.Duration = p.aggregators(), p.duration()
	case "ALIGN":
		q.buckets.Align = p.alignment()
	case "BUCKETTIMESTAMP":
		// Each triple of words names the start, middle and end of a bucket: 0, 1 or 2 halves of its
		// duration.
		q.halves = int64(p.choice(errBucketTime, "-", "~", "+", "start", "mid", "end", "low", "mid", "high") % 3)
	case "EMPTY":
		q.empty = true
	}
	if word == "ALIGN" || p.earlier && (word == "BUCKETTIMESTAMP" || word == "EMPTY") {
		p.dependent = Error(word)
	}
}

func (p *parser) atNumber() bool {
	return p.more() && len(bytes.TrimLeft(p.rest[0], "0123456789")) == 0
}

func (p *rangeParser) times() (all []int64) {
	for p.skipEmpty(); p.atNumber(); p.skipEmpty() {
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

// alignment reads the argument of ALIGN: a timestamp, or the name of an explicit bound of the
// range.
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
