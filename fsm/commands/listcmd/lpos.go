package listcmd

import (
	"bytes"
	"math"

	"github.com/quorate/quorate/fsm/call"
)

// lposOptions are the options of LPOS.
type lposOptions struct {
	rank    int64 // The first match to return. If it is negative, search from the tail.
	count   int64 // The number of matches to return, or 0 for all.
	counted bool  // COUNT was given, so the reply is an array.
	maxLen  int64 // The number of elements to compare, or 0 for all.
}

// lpos implements LPOS key element [RANK rank] [COUNT num-matches] [MAXLEN len].
//
// Source: Redis 7.0 docs for LPOS. Reply: the index of the match, or null; with
// COUNT an array of indexes.
func lpos(c *call.ReadCall) {
	o, ok := parseLposOptions(c)
	if !ok {
		return
	}
	l, ok := findList(c, c.Args[1])
	if !ok {
		return
	}
	mark, found := c.Mark(), 0
	if l != nil {
		fromEnd := o.rank < 0
		// Negating MinInt64 leaves it negative. As in Redis 7.0, every match then counts, and COUNT
		// never ends the search.
		rank := max(o.rank, -o.rank)
		walk := l.Each
		if fromEnd {
			walk = l.EachReverse
		}
		compared, matches := int64(0), int64(0)
		walk(func(index int, value []byte) bool {
			compared++
			if bytes.Equal(value, c.Args[2]) {
				if matches++; matches >= rank {
					c.Int(int64(index))
					found++
					if !o.counted || o.count != 0 && matches-rank+1 >= o.count {
						return false
					}
				}
			}
			return o.maxLen == 0 || compared < o.maxLen
		})
		c.Scanned(min(compared, int64(l.MemUsage()/64)))
	}
	switch {
	case o.counted:
		c.InsertArray(mark, found)
	case found == 0:
		c.Null()
	}
}

func parseLposOptions(c *call.ReadCall) (o lposOptions, ok bool) {
	o.rank = 1
	for i := 3; i < len(c.Args); i += 2 {
		if i+1 == len(c.Args) {
			c.Error(call.ErrSyntax)
			return o, false
		}
		switch option := c.Args[i]; {
		case call.IsWord(option, "RANK"):
			if o.rank, ok = signedArg(c, i+1); !ok {
				return o, false
			}
			if o.rank == 0 {
				c.Error(errRankZero)
				return o, false
			}
		case call.IsWord(option, "COUNT"):
			if o.count, ok = nonNegativeArg(&c.Request, i+1, errCountNegative); !ok {
				return o, false
			}
			o.counted = true
		case call.IsWord(option, "MAXLEN"):
			if o.maxLen, ok = nonNegativeArg(&c.Request, i+1, errMaxLenNegative); !ok {
				return o, false
			}
		default:
			c.Error(call.ErrSyntax)
			return o, false
		}
	}
	return o, true
}

// signedArg is like IntArg, but a strict call rejects MinInt64, which cannot be negated.
func signedArg(c *call.ReadCall, i int) (int64, bool) {
	if c.Strict() {
		return c.IntArgIn(i, -math.MaxInt64, math.MaxInt64)
	}
	return c.IntArg(i)
}
