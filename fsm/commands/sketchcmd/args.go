package sketchcmd

import (
	"cmp"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file parses the arguments of the commands on sketches: Bloom and cuckoo filters, count-min
// sketches, Top-K and t-digests. A handler reads all of its arguments, and checks for an error
// once. "Redis's hash" means that a new value uses the hash function of Redis instead of Quorate's
// own, so that it can move between the two servers (hash.go).

const maxCapacity = 1 << 30

// parser consumes the arguments that follow the key. It keeps the first error, after which the
// results of its methods are in range but meaningless.
type parser struct {
	rest    [][]byte
	errText string

	redisHash bool     // For the options of a new value.
	given     []*int64 // The options that setOption has seen.
}

func newParser(args [][]byte) *parser { return &parser{rest: args[2:]} }

func (p *parser) more() bool { return p.errText == "" && len(p.rest) > 0 }

func (p *parser) fail(errText string) { p.errText = cmp.Or(p.errText, errText) }

func (p *parser) require(ok bool, errText string) {
	if !ok {
		p.fail(errText)
	}
}

// failed writes the error, if there is one.
func (p *parser) failed(c *call.Request) bool {
	if p.errText != "" {
		c.Error(p.errText)
	}
	return p.errText != ""
}

func (p *parser) next() (arg []byte) {
	if len(p.rest) > 0 {
		arg, p.rest = p.rest[0], p.rest[1:]
	}
	return arg
}

// word consumes the next argument if it is the given keyword.
func (p *parser) word(upper string) bool {
	found := p.more() && call.IsWord(p.rest[0], upper)
	if found {
		p.next()
	}
	return found
}

// setOption sets an option of a new value. A value with Redis's hash ignores repetitions, as in
// Redis.
func (p *parser) setOption(option *int64, n int64) {
	if !slices.Contains(p.given, option) {
		*option, p.given = n, append(p.given, option)
	} else if !p.redisHash {
		*option = n
	}
}

// integer parses a number from lo to hi. errRange may be empty if it equals errSyntax.
func (p *parser) integer(lo, hi int64, errSyntax, errRange string) int64 {
	n, ok := keyspace.ParseInt(p.next())
	p.require(ok, errSyntax)
	p.require(lo <= n && n <= hi, cmp.Or(errRange, errSyntax))
	return min(max(n, lo), hi)
}

// float is like integer.
func (p *parser) float(lo, hi float64, errSyntax, errRange string) float64 {
	f, ok := keyspace.ParseFloat(p.next())
	if p.require(ok, errSyntax); lo <= f && f <= hi {
		return f
	}
	p.fail(cmp.Or(errRange, errSyntax))
	return lo
}

// fraction parses a number between 0 and 1, exclusively.
func (p *parser) fraction(errSyntax, errRange string) float64 {
	return p.float(math.SmallestNonzeroFloat64, math.Nextafter(1, 0), errSyntax, errRange)
}

// take consumes n arguments.
func (p *parser) take(n int64, errText string) (args [][]byte) {
	if p.require(n <= int64(len(p.rest)), errText); p.errText == "" {
		args, p.rest = p.rest[:n], p.rest[n:]
	}
	return args
}

// parseAll applies parse until no argument is left.
func parseAll[T any](p *parser, parse func(*parser) T) []T {
	all := make([]T, 0, len(p.rest))
	for p.more() {
		all = append(all, parse(p))
	}
	return all
}

type increment struct {
	item []byte
	n    int64
}
