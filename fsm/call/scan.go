package call

import (
	"math"

	"github.com/quorate/quorate/glob"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// ScanOptions are the options of SCAN, HSCAN, SSCAN and ZSCAN.
type ScanOptions struct {
	Match []byte // The glob pattern. Nil matches everything.
	Count int    // The number of elements to visit, at least 1.
	Type  []byte // The type name. Nil matches any type.

	KeysOnly bool // Omit the values of fields, or the scores of members.
}

// LoneScanOption describes an option of HSCAN or ZSCAN that, unlike the others, takes no value.
func LoneScanOption(word string) Option {
	return Option{Word: word, From: 3, Level: rules.LaterCommands, In: func(args [][]byte) bool {
		for i := 3; i < len(args); i += 2 {
			if IsWord(args[i], word) {
				return true
			}
		}
		return false
	}}
}

// ScanCursor parses argument i as a cursor like C's strtoul, or writes the error.
func (c *ReadCall) ScanCursor(i int) (uint64, bool) {
	// strtoul stops at a zero byte, and parses an empty string as zero.
	digits, negative := CString(c.Args[i]), false
	if c.Strict() && (digits == "" || digits[0] == '-') {
		c.Error(ErrCursor)
		return 0, false
	}
	if len(digits) > 1 && (digits[0] == '-' || digits[0] == '+') {
		negative = digits[0] == '-'
		digits = digits[1:]
	}
	n := uint64(0)
	for _, d := range []byte(digits) {
		if d < '0' || d > '9' || n > (math.MaxUint64-uint64(d-'0'))/10 {
			c.Error(ErrCursor)
			return 0, false
		}
		n = n*10 + uint64(d-'0')
	}
	if negative {
		n = -n
	}
	return n, true
}

// ScanOptions parses the options starting at argument i, or writes the error. own is the option
// that the command accepts besides MATCH and COUNT: TYPE for SCAN, NOVALUES for HSCAN, or NOSCORES
// for ZSCAN.
func (c *Request) ScanOptions(i int, own string) (o ScanOptions, ok bool) {
	o.Count = 10
	for ; i < len(c.Args); i += 2 {
		a, has := c.Args[i], i+1 < len(c.Args)
		switch {
		case has && IsWord(a, "COUNT"):
			n, ok := c.IntArg(i + 1)
			if !ok {
				return o, false
			}
			if n < 1 {
				c.Error(ErrSyntax)
				return o, false
			}
			o.Count = int(min(n, math.MaxInt))
		case has && IsWord(a, "MATCH"):
			if o.Match = c.Args[i+1]; string(o.Match) == "*" {
				o.Match = nil
			}
		case has && own == "TYPE" && IsWord(a, own):
			o.Type = c.Args[i+1]
		case own != "" && own != "TYPE" && IsWord(a, own):
			o.KeysOnly = true
			i-- // This option takes no value.
		default:
			c.Error(ErrSyntax)
			return o, false
		}
	}
	return o, true
}

// Matches reports whether an element passes MATCH.
func (o *ScanOptions) Matches(element []byte) bool {
	return o.Match == nil || glob.Match(o.Match, element, false)
}

// ReplyScan replies with the next cursor and the n elements that were written to found.
//
// Deprecated: Use InsertScan. A separate buffer escapes the reply's memory checks.
func (c *Request) ReplyScan(next uint64, n int, found *resp.Writer) {
	mark := c.Mark()
	c.Raw(found.Buf)
	c.InsertScan(mark, next, n)
}
