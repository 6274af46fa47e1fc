package zsetcmd

import (
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/pop"
	"github.com/quorate/quorate/fsm/keyspace"
)

// zpopmin implements ZPOPMIN key [count]. Reply: the removed members and their
// scores, which are pairs in RESP3 if there is a count.
//
// Source: Redis 7.0 docs for ZPOPMIN.
func zpopmin(c *call.WriteCall) { popOne(c, false) }

// zpopmax implements ZPOPMAX key [count]: ZPOPMIN from the other end.
func zpopmax(c *call.WriteCall) { popOne(c, true) }

func popOne(c *call.WriteCall, highest bool) {
	if len(c.Args) > 3 {
		c.Error(call.ErrSyntax)
		return
	}
	count, counted := int64(1), len(c.Args) == 3
	if counted {
		n, ok := keyspace.ParseInt(c.Args[2])
		if !ok || n < 0 {
			c.Error(call.ErrMustPositive)
			return
		}
		count = n
	}
	z, ok := modifyZSet(c, c.Args[1])
	if !ok {
		return
	}
	if z == nil || count == 0 {
		c.Array(0)
		return
	}
	n := int(min(count, int64(z.Len())))
	if counted {
		memberArray(&c.Request, n, true)
	} else {
		c.Array(2)
	}
	popMembers(c, c.Args[1], z, n, highest, counted && c.Proto >= 3)
}

// popMembers removes n members from one end of z, where 1 <= n <= z.Len(). It writes each member
// and its score, as a nested array if inPairs is set.
func popMembers(c *call.WriteCall, key []byte, z *keyspace.ZSet, n int, highest, inPairs bool) {
	start, event := 0, "zpopmin"
	if highest {
		start, event = z.Len()-n, "zpopmax"
	}
	z.Range(start, start+n, highest, func(member []byte, score float64) bool {
		if inPairs {
			c.Array(2)
		}
		c.Bulk(member)
		replyScore(&c.ReadCall, score)
		return true
	})
	if c.RecordsMutations() {
		recordRemoval(c, key, z, start, start+n)
	}
	z.RemoveSpan(start, start+n)
	c.Shrunk('z', event, key, z.Len())
	c.AddChanges(n - 1)
}

func zpopName(highest bool) []byte {
	if highest {
		return wordZPopMax
	}
	return wordZPopMin
}

// zmpop implements ZMPOP numkeys key [key ...] <MIN | MAX> [COUNT count]. Reply:
// the first key that exists with the members removed from it, in pairs with
// their scores, or a null array.
//
// Source: Redis 7.0 docs for ZMPOP.
func zmpop(c *call.WriteCall) { pop.First(c, keyspace.KindZSet, takeMembers) }

// takeMembers is the pop.TakeFunc for sorted sets.
func takeMembers(c *call.WriteCall, key []byte, p pop.Args) bool {
	z, ok := modifyZSet(c, key)
	if !ok || z == nil {
		return !ok
	}
	n := int(min(p.Count, int64(z.Len())))
	c.Array(2)
	c.Bulk(key)
	c.Array(n)
	popMembers(c, key, z, n, p.Last, true)
	if c.Propagating() {
		c.Propagate(zpopName(p.Last), key, strconv.AppendInt(nil, int64(n), 10))
	}
	return true
}
