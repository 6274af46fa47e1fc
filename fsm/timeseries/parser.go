package timeseries

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strconv"
)

// This file has the argument parser that the TS.* commands share. It remembers the first error, so
// callers check only at the end. Dialect.earlier selects the parsing rules of older feature levels,
// which must remain so that old log entries keep their effect.

// A parser consumes arguments. After the first error, none are left.
type parser struct {
	Dialect
	rest [][]byte
	seen []string // The options so far.
	err  error
}

func (p *parser) more() bool { return len(p.rest) > 0 }

func (p *parser) require(ok bool, err Error) {
	if !ok && p.err == nil {
		p.rest, p.err = nil, err
	}
}

// end refuses any remaining argument, and returns the first error.
func (p *parser) end() error {
	if p.more() {
		p.require(false, Error(fmt.Sprintf("unknown or misplaced argument %+.64q", p.rest[0])))
	}
	return p.err
}

func (p *parser) next() (arg []byte) {
	if p.more() {
		arg, p.rest = p.rest[0], p.rest[1:]
	}
	return arg
}

// indexOf returns the position of arg among words, ignoring case, or -1.
func indexOf(arg []byte, words ...string) int {
	return slices.IndexFunc(words, func(w string) bool { return len(w) == len(arg) && bytes.EqualFold(arg, []byte(w)) })
}

// accept consumes the next argument if it is one of the words.
func (p *parser) accept(words ...string) bool {
	found := p.more() && indexOf(p.rest[0], words...) >= 0
	if found {
		p.next()
	}
	return found
}

// skipEmpty consumes empty arguments, which programs send in place of an unused option.
func (p *parser) skipEmpty() {
	for !p.earlier && p.more() && len(p.rest[0]) == 0 {
		p.next()
	}
}

// applies records an option, and reports whether it takes effect. Redis ignores repetitions.
func (p *parser) applies(option string) bool {
	repeated := slices.Contains(p.seen, option)
	if !repeated {
		p.seen = append(p.seen, option)
	}
	return !repeated || p.earlier
}

func (p *parser) choice(err Error, words ...string) int {
	i := indexOf(p.next(), words...)
	p.require(i >= 0, err)
	return i
}

func (p *parser) natural(problem Error) int64 {
	n, err := strconv.ParseUint(string(p.next()), 10, 63)
	p.require(err == nil, problem)
	return int64(n)
}

func (p *parser) time(err Error) int64 {
	t := p.natural(err)
	p.require(t <= MaxTime, err)
	return t
}

func (p *parser) timeOrNow(now int64) int64 {
	if p.accept("*") {
		return now
	}
	return p.time(errTimestamp)
}

// bound reads one end of a range, and reports whether it is a number.
func (p *parser) bound(err Error) (t int64, explicit bool) {
	switch {
	case p.accept("-"):
		return 0, false
	case p.accept("+"):
		return MaxTime, false
	}
	return min(p.natural(err), MaxTime), true
}

func (p *parser) float(problem Error) float64 {
	arg := p.next()
	v, err := strconv.ParseFloat(string(arg), 64)
	p.require(err == nil && !bytes.ContainsAny(arg, "xX_"), problem)
	return v
}

func (p *parser) value() float64 {
	if !p.earlier && p.accept("-nan", "+nan") {
		return math.NaN()
	}
	v := p.float(errValue)
	p.require(!math.IsInf(v, 0), errValue)
	return v
}

func (p *parser) duration() int64 {
	d := p.time(errAggregation)
	p.require(d > 0, errDuration)
	return d
}
