package fsm

import (
	"bytes"
	"math"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// Arguments that make no sense, and that Redis 7.0 takes all the same: because the key is missing, or as C's strtod and strtoul take them.
// Later versions, and Valkey, refuse them. Here they do so from a feature level on, as scripts see the replies.

// strict reports whether they are refused.
func (c *ReadCall) strict() bool { return c.m.level.Has(rules.StrictArguments) }

// bitRangeMakesSense looks at start, end and unit of BITCOUNT and BITPOS, the first of which is argument i, before the key is looked up. It
// writes the error.
func bitRangeMakesSense(c *ReadCall, i int) bool {
	if len(c.Args) <= i || !c.strict() {
		return true
	}
	if len(c.Args) > i+3 {
		c.Error(errSyntax)
		return false
	}
	_, ok := c.intArg(i)
	if ok && len(c.Args) == i+3 {
		_, ok = bitUnit(&c.Request, i+2)
	}
	if ok && len(c.Args) > i+1 {
		_, ok = c.intArg(i + 1)
	}
	return ok
}

// signedArg is intArg without the smallest integer, which has no opposite.
func signedArg(c *ReadCall, i int) (int64, bool) {
	if c.strict() {
		return c.intArgIn(i, -math.MaxInt64, math.MaxInt64)
	}
	return c.intArg(i)
}

// scoreRange reads the bounds of a range of scores.
func scoreRange(c *ReadCall, low, high []byte) (keyspace.ScoreRange, error) {
	if c.strict() && (oddNumber(bytes.TrimPrefix(low, []byte("("))) || oddNumber(bytes.TrimPrefix(high, []byte("(")))) {
		return keyspace.ScoreRange{}, keyspace.ErrScoreRange
	}
	return keyspace.ParseScoreRange(low, high)
}

// oddNumber reports whether a number, if it is one, has white space in front or is hexadecimal.
func oddNumber(b []byte) bool {
	return len(b) > 0 && (b[0] == ' ' || b[0] >= '\t' && b[0] <= '\r') || bytes.ContainsAny(b, "xX")
}
