package vsetcmd

import (
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// shortReply is the largest number of names in a reply that is built under the shard's lock.
const shortReply = 1000

// randomMember implements VRANDMEMBER.
func randomMember(c *call.ReadCall) {
	switch len(c.Args) {
	case 2:
		if s, ok := find(c); s != nil {
			replyRandom(c, s)
		} else if ok {
			c.Null()
		}
	case 3:
		randomMembers(c)
	default:
		c.Error(errArity("VRANDMEMBER"))
	}
}

func replyRandom(c *call.ReadCall, s *set) { c.BulkString(s.At(c.Rand().IntN(s.Len())).Name) }

func randomMembers(c *call.ReadCall) {
	count, ok := keyspace.ParseInt(c.Args[2])
	if !ok {
		c.Error("ERR COUNT value is not an integer")
		return
	}
	var s *set
	if count != 0 {
		s, ok = find(c)
	}
	distinct := func(c *call.ReadCall, s *set) {
		n := int(min(count, int64(s.Len())))
		c.Array(n)
		c.Rand().Sample(s.Len(), n, func(i int) { c.BulkString(s.At(i).Name) })
	}
	switch {
	case !ok:
	case s == nil:
		c.Array(0)
	case count < 0:
		c.ReplyRepeated(-max(count, -math.MaxInt64), 1, func() { replyRandom(c, s) })
	case count <= shortReply || !call.FinishUnlocked(c, c.Args[1], s, distinct):
		distinct(c, s)
	}
}

// A nameRange is a parsed VRANGE.
type nameRange struct {
	from, before string // An empty before means no upper bound.
	count        int64  // Negative for no limit.
}

func parseRange(args [][]byte) (r nameRange, failure string) {
	if len(args) > 5 {
		return r, errArity("VRANGE")
	}
	countOK := true
	if r.count = -1; len(args) == 5 {
		r.count, countOK = keyspace.ParseInt(args[4])
	}
	start, end := string(args[2]), string(args[3])
	switch {
	case !countOK:
		return r, "ERR invalid COUNT value"
	case !isBound(start):
		return r, "ERR invalid start range format"
	case !isBound(end):
		return r, "ERR invalid end range format"
	case start == "+" || end == "-":
		return r, "ERR '-' can only be used as first argument, '+' only as second"
	}
	// Appending a zero byte gives the next possible name.
	if r.from = start[1:]; start[0] == '(' {
		r.from += "\x00"
	}
	if r.before = end[1:]; end[0] == '[' {
		r.before += "\x00"
	}
	return r, ""
}

func isBound(arg string) bool {
	return arg == "-" || arg == "+" || len(arg) > 1 && (arg[0] == '[' || arg[0] == '(')
}

// listRange implements VRANGE.
func listRange(c *call.ReadCall) {
	r, failure := parseRange(c.Args)
	if failed(c, failure) {
		return
	}
	switch s, ok := find(c); {
	case !ok:
	case s == nil:
		c.Array(0)
	case r.count >= 0 && r.count <= shortReply || !call.FinishUnlocked(c, c.Args[1], s, r.reply):
		r.reply(c, s)
	}
}

func (r nameRange) reply(c *call.ReadCall, s *set) {
	mark, n := c.Mark(), 0
	for e := range s.From(r.from) {
		if int64(n) == r.count || r.before != "" && e.Name >= r.before {
			break
		}
		c.BulkString(e.Name)
		n++
	}
	c.InsertArray(mark, n)
}
