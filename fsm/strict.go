package fsm

import (
	"bytes"

	"github.com/quorate/quorate/rules"
)

// Arguments that make no sense, and that Redis 7.0 takes all the same: because the key is missing, or as C's strtod and strtoul take them.
// Later versions, and Valkey, refuse them. Here they do so from a feature level on, as scripts see the replies.

// strict reports whether they are refused.
func (c *ReadCall) strict() bool { return c.m.level.Has(rules.StrictArguments) }

// oddNumber reports whether a number, if it is one, has white space in front or is hexadecimal.
func oddNumber(b []byte) bool {
	return len(b) > 0 && (b[0] == ' ' || b[0] >= '\t' && b[0] <= '\r') || bytes.ContainsAny(b, "xX")
}
