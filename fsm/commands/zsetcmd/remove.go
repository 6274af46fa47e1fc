package zsetcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// zrem implements ZREM key member [member ...]. Reply: the number of removed members.
//
// Source: Redis 7.0 docs for ZREM.
func zrem(c *call.WriteCall) {
	z, ok := modifyZSet(c, c.Args[1])
	if !ok {
		return
	}
	n := 0
	if z != nil {
		for _, member := range c.Args[2:] {
			if z.Remove(member) {
				n++
			}
		}
	}
	replyRemoved(c, z, n, "zrem")
}

// zremrangebyrank implements ZREMRANGEBYRANK key start stop. Reply: how many
// members were removed.
func zremrangebyrank(c *call.WriteCall) { removeRange(c, byRank, "zremrangebyrank") }

// zremrangebyscore implements ZREMRANGEBYSCORE key min max. Reply: how many
// members were removed.
func zremrangebyscore(c *call.WriteCall) { removeRange(c, byScore, "zremrangebyscore") }

// zremrangebylex implements ZREMRANGEBYLEX key min max. Reply: how many members
// were removed.
func zremrangebylex(c *call.WriteCall) { removeRange(c, byLex, "zremrangebylex") }

func removeRange(c *call.WriteCall, kind zrangeKind, event string) {
	q := zrangeQuery{kind: kind, limit: -1}
	if !zrangeBounds(&c.ReadCall, &q, 2, 3) {
		return
	}
	z, ok := modifyZSet(c, c.Args[1])
	if !ok {
		return
	}
	n := 0
	if z != nil {
		start, end := q.span(z)
		if c.RecordsMutations() {
			recordRemoval(c, c.Args[1], z, start, end)
		}
		n = z.RemoveSpan(start, end)
	}
	replyRemoved(c, z, n, event)
}

// replyRemoved announces the removal of n members from the first key, and replies with n. It
// deletes the key if z is now empty. z may be nil if n is 0.
func replyRemoved(c *call.WriteCall, z *keyspace.ZSet, n int, event string) {
	if n > 0 {
		c.Shrunk('z', event, c.Args[1], z.Len())
		c.AddChanges(n - 1)
	}
	c.Int(int64(n))
}
