package vsetcmd

import (
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// A parser consumes arguments until the first error.
type parser struct {
	rest    [][]byte
	failure string // The error reply, or "".
}

func (p *parser) more() bool { return len(p.rest) > 0 && p.failure == "" }

func (p *parser) fail(failure string) {
	if p.failure == "" {
		p.failure = failure
	}
}

func (p *parser) next() (arg []byte) {
	arg, p.rest = p.rest[0], p.rest[1:]
	return arg
}

// flag consumes word if it comes next.
func (p *parser) flag(word string) bool {
	found := p.more() && call.IsWord(p.rest[0], word)
	if found {
		p.next()
	}
	return found
}

// option is like flag, but requires that a value follows.
func (p *parser) option(word string) bool { return len(p.rest) > 1 && p.flag(word) }

// integer consumes a number from lo to hi. The result is capped to fit an int on every platform.
func (p *parser) integer(lo, hi int64, failure string) int {
	n, ok := keyspace.ParseInt(p.next())
	if !ok || n < lo || n > hi {
		p.fail(failure)
		return 0
	}
	return int(min(n, math.MaxInt32))
}

// vector consumes "FP32 blob" or "VALUES n value...".
func (p *parser) vector() (v []float64) {
	switch {
	case p.option("FP32"):
		v = parseBlob(p.next())
	case p.option("VALUES"):
		if n := p.integer(1, maxDim, errVector); n <= len(p.rest) {
			v, p.rest = parseValues(p.rest[:n]), p.rest[n:]
		}
	}
	if len(v) == 0 {
		p.fail(errVector)
	}
	return v
}

func parseBlob(blob []byte) []float64 {
	if len(blob)%4 != 0 || len(blob) > 4*maxDim {
		return nil
	}
	v := make([]float64, len(blob)/4)
	for i := range v {
		v[i] = float64(float32At(blob, i))
	}
	return v
}

func parseValues(args [][]byte) []float64 {
	v := make([]float64, len(args))
	for i, arg := range args {
		x, ok := keyspace.ParseFloat(arg)
		if !ok || !fitsFloat32(x) {
			return nil
		}
		v[i] = float64(float32(x))
	}
	return v
}
