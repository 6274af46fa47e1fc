package streamcmd

import "github.com/quorate/quorate/fsm/call"

// xlen implements XLEN key. Reply: the number of entries.
//
// Source: Redis 7.0 docs for XLEN.
func xlen(c *call.ReadCall) {
	s, ok := findStream(c, c.Args[1])
	if !ok {
		return
	}
	if s == nil {
		c.Int(0)
		return
	}
	c.Int(int64(s.Len()))
}

// xrange implements XRANGE key start end [COUNT count]. Reply: the entries, each with its ID,
// fields and values, or null if count is not positive.
//
// Source: Redis 7.0 docs for XRANGE.
func xrange(c *call.ReadCall) { streamRange(c, 2, 3, false) }

// xrevrange implements XREVRANGE key end start [COUNT count]: XRANGE from the end.
func xrevrange(c *call.ReadCall) { streamRange(c, 3, 2, true) }

// streamRange implements XRANGE and XREVRANGE. startAt and endAt are the indexes of the bounds in
// the arguments.
func streamRange(c *call.ReadCall, startAt, endAt int, backwards bool) {
	start, ok := boundArg(&c.Request, startAt, false)
	if !ok {
		return
	}
	end, ok := boundArg(&c.Request, endAt, true)
	if !ok {
		return
	}
	count, counted := int64(0), false
	for i := 4; i < len(c.Args); i += 2 {
		if !call.IsWord(c.Args[i], "COUNT") || i+1 == len(c.Args) {
			c.Error(call.ErrSyntax)
			return
		}
		if count, ok = c.IntArg(i + 1); !ok {
			return
		}
		counted = true
	}
	s, ok := findStream(c, c.Args[1])
	switch {
	case !ok:
	case s == nil:
		c.Array(0)
	case counted && count <= 0:
		c.NullArray()
	default:
		replyEntries(&c.Request, s, start, end, backwards, count)
	}
}
