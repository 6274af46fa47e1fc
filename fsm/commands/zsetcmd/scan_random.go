package zsetcmd

import (
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// zscan implements ZSCAN key cursor [MATCH pattern] [COUNT count] [NOSCORES]. Reply: the next
// cursor (see keyspace.ZSet.Scan), and alternating members and scores, or only members with
// NOSCORES. Scores are strings even in RESP3. As in Redis, the options are ignored for a missing
// key.
//
// Source: Redis 7.0 docs for ZSCAN.
func zscan(c *call.ReadCall) {
	cursor, ok := c.ScanCursor(2)
	if !ok {
		return
	}
	z, ok := findZSet(c, c.Args[1])
	if !ok {
		return
	}
	mark := c.Mark()
	if z == nil {
		c.InsertScan(mark, 0, 0)
		return
	}
	o, ok := c.ScanOptions(3, "NOSCORES")
	if !ok {
		return
	}
	n := 0
	small := z.Encoding() == "listpack"
	var buf [32]byte
	next := z.Scan(cursor, o.Count, func(member []byte, score float64) {
		if c.Scanned(1 + int64(len(member))/64); o.Matches(member) {
			c.Bulk(member)
			if n++; !o.KeysOnly {
				c.Bulk(appendScanScore(c, buf[:0], score, small))
				n++
			}
		}
	})
	c.InsertScan(mark, next, n)
}

// appendScanScore appends a score in the format of ZSCAN. For a compact sorted set, Redis returns
// the stored text, in which integers up to 2^62 have all their digits.
func appendScanScore(c *call.ReadCall, dst []byte, score float64, small bool) []byte {
	if small && math.Abs(score) <= 1<<62 && score == math.Trunc(score) {
		return strconv.AppendInt(dst, int64(score), 10)
	}
	return appendDouble(c, dst, score)
}

// maxRandomReply limits the bytes of a reply to ZRANDMEMBER with a negative count, whose size is
// not bounded by the data.
const maxRandomReply = 64 << 20

// zrandmember implements ZRANDMEMBER key [count [WITHSCORES]]. Reply: one member or null without a
// count, count distinct members for a positive count, or -count members that may repeat for a
// negative one. If a positive count covers the whole set, all members are returned in descending
// order.
//
// Redis has no limit for a negative count. Here, a reply larger than maxRandomReply is an error.
//
// Source: Redis 7.0 docs for ZRANDMEMBER.
func zrandmember(c *call.ReadCall) {
	if len(c.Args) == 2 {
		if z, ok := findZSet(c, c.Args[1]); z != nil {
			member, _ := z.ByRank(c.Rand().IntN(z.Len()))
			c.Bulk(member)
		} else if ok {
			c.Null()
		}
		return
	}
	count, ok := c.IntArgIn(2, -math.MaxInt64, math.MaxInt64)
	if !ok {
		return
	}
	withScores := len(c.Args) == 4
	switch {
	case len(c.Args) > 4 || withScores && !call.IsWord(c.Args[3], "WITHSCORES"):
		c.Error(call.ErrSyntax)
		return
	case withScores && (count < -math.MaxInt64/2 || count > math.MaxInt64/2):
		c.Error(call.ErrRange)
		return
	}
	z, ok := findZSet(c, c.Args[1])
	switch {
	case !ok:
	case z == nil || count == 0:
		c.Array(0)
	case count < 0:
		randomRepeating(c, z, -count, withScores)
	case count >= int64(z.Len()):
		memberArray(&c.Request, z.Len(), withScores)
		z.Range(0, z.Len(), true, func(member []byte, score float64) bool {
			replyMember(c, member, score, withScores)
			return true
		})
	default:
		randomDistinct(c, z, int(count), withScores)
	}
}

// randomRepeating replies with count members drawn independently of each other.
func randomRepeating(c *call.ReadCall, z *keyspace.ZSet, count int64, withScores bool) {
	const minBulkBytes = 6 // bytes that the shortest bulk string takes
	if count > maxRandomReply/minBulkBytes {
		c.Error(call.ErrRange)
		return
	}
	mark := c.Mark()
	memberArray(&c.Request, int(count), withScores)
	size := 0
	for range count {
		member, score := z.ByRank(c.Rand().IntN(z.Len()))
		if size += minBulkBytes + len(member); size > maxRandomReply {
			c.Buf = c.Buf[:mark]
			c.Error(call.ErrRange)
			return
		}
		replyMember(c, member, score, withScores)
	}
}

// randomDistinct replies with count distinct members, where count < z.Len(). It performs a partial
// Fisher-Yates shuffle of the ranks, and stores only those that have moved.
func randomDistinct(c *call.ReadCall, z *keyspace.ZSet, count int, withScores bool) {
	memberArray(&c.Request, count, withScores)
	moved := map[int]int{}
	at := func(i int) int {
		if rank, ok := moved[i]; ok {
			return rank
		}
		return i
	}
	for i := range count {
		j := i + c.Rand().IntN(z.Len()-i)
		rank := at(j)
		moved[j] = at(i)
		member, score := z.ByRank(rank)
		replyMember(c, member, score, withScores)
	}
}
