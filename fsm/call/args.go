package call

import (
	"bytes"
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
)

// Request holds a command's arguments and its reply writer. It has no access to the data.
type Request struct {
	*resp.Writer
	Args [][]byte // Args[0] is the command's name. A subcommand's name is Args[1].
}

// IsWord reports whether arg equals upper, ignoring case. upper must be in upper case.
func IsWord(arg []byte, upper string) bool {
	if len(arg) != len(upper) {
		return false
	}
	for i, c := range arg {
		if 'a' <= c && c <= 'z' {
			c -= 'a' - 'A'
		}
		if c != upper[i] {
			return false
		}
	}
	return true
}

// CString returns an argument as Redis prints it with %s: up to a zero byte.
func CString(arg []byte) string {
	for i, c := range arg {
		if c == 0 {
			return string(arg[:i])
		}
	}
	return string(arg)
}

// IntArg parses argument i as an int64, or writes the error.
func (c *Request) IntArg(i int) (int64, bool) {
	n, ok := keyspace.ParseInt(c.Args[i])
	if !ok {
		c.Error(ErrNotInteger)
	}
	return n, ok
}

// IntArgIn parses argument i as an integer from lo to hi, or writes the error.
func (c *Request) IntArgIn(i int, lo, hi int64) (int64, bool) {
	n, ok := c.IntArg(i)
	if ok && (n < lo || n > hi) {
		c.Error("ERR value is out of range, value must between " + strconv.FormatInt(lo, 10) + " and " + strconv.FormatInt(hi, 10))
		return 0, false
	}
	return n, ok
}

// PositiveArg parses argument i as a positive integer, or writes errText.
func (c *Request) PositiveArg(i int, errText string) (int64, bool) {
	n, ok := keyspace.ParseInt(c.Args[i])
	if !ok || n < 1 {
		c.Error(errText)
		return 0, false
	}
	return n, true
}

// DBArg parses argument i as the number of a database, or writes the error.
func (c *ReadCall) DBArg(i int) (int, bool) {
	n, ok := c.IntArgIn(i, math.MinInt32, math.MaxInt32)
	if ok && (n < 0 || n >= int64(c.Shard().Databases)) {
		c.Error(ErrDBIndex)
		return 0, false
	}
	return int(n), ok
}

// TimeoutArg parses argument i as fractional seconds and rounds up to milliseconds, or writes the
// error. Unless the call is Strict, a timeout that overflows 64 bits counts as negative, as it does
// in Redis 7.0.15.
func (c *ReadCall) TimeoutArg(i int) (ms int64, ok bool) {
	x, ok := keyspace.ParseExtended(c.Args[i])
	if !ok {
		c.Error(ErrTimeout)
		return 0, false
	}
	ms, fits := x.Thousandfold()
	if !fits && c.Args[i][0] != '-' && c.Strict() {
		c.Error(ErrTimeoutRange)
		return 0, false
	}
	if !fits || ms < 0 {
		c.Error(ErrTimeoutNegative)
		return 0, false
	}
	return ms, true
}

// UnusualNumber reports whether b has leading white space or looks hexadecimal. It does not check
// that b is a number.
func UnusualNumber(b []byte) bool {
	return len(b) > 0 && (b[0] == ' ' || b[0] >= '\t' && b[0] <= '\r') || bytes.ContainsAny(b, "xX")
}

// Help writes the reply to a HELP subcommand. pairs alternates between a subcommand's syntax and
// its description. Help adds the standard first and last lines.
func (c *Request) Help(container string, pairs ...string) {
	for i := 1; i < len(pairs); i += 2 {
		pairs[i] = "    " + pairs[i]
	}
	c.HelpLines(container, pairs...)
}

// HelpLines is like Help, for lines that are already indented.
func (c *Request) HelpLines(container string, lines ...string) {
	c.Array(len(lines) + 3)
	c.Simple(container + " <subcommand> [<arg> [value] [opt] ...]. Subcommands are:")
	for _, line := range lines {
		c.Simple(line)
	}
	c.Simple("HELP")
	c.Simple("    Prints this help.")
}
