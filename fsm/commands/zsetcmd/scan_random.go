package zsetcmd

import (
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
)

// zscan implements ZSCAN key cursor [MATCH pattern] [COUNT count] [NOSCORES].
//
// Source: Redis 7.0 docs for ZSCAN. Reply: the next cursor, and members and, but
// for NOSCORES, scores by turns, all of them strings in RESP3 too. The cursor is that of
// keyspace.ZSet.Scan. As in Redis the options of a missing key don't matter.
func zscan(c *call.ReadCall) {
	cursor, ok := c.ScanCursor(2)
	if !ok {
		return
	}
	z, ok := findZSet(c, c.Args[1])
	if !ok {
		return
	}
	found := resp.Writer{Proto: c.Proto}
	if z == nil {
		c.ReplyScan(0, 0, &found)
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
		if o.Matches(member) {
			found.Bulk(member)
			if n++; !o.KeysOnly {
				found.Bulk(appendScanScore(c, buf[:0], score, small))
				n++
			}
		}
	})
	c.ReplyScan(next, n, &found)
}

// appendScanScore appends a score as ZSCAN shows it. Of a small set Redis shows
// the text it holds, in which an integral score up to 2^62 has all its digits.
func appendScanScore(c *call.ReadCall, dst []byte, score float64, small bool) []byte {
	if small && math.Abs(score) <= 1<<62 && score == math.Trunc(score) {
		return strconv.AppendInt(dst, int64(score), 10)
	}
	return appendDouble(c, dst, score)
}

// maxRandomReply bounds the bytes of a reply whose length is the client's wish
// and not the data's: ZRANDMEMBER with a negative count.
const maxRandomReply = 64 << 20

// zrandmember implements ZRANDMEMBER key [count [WITHSCORES]]. Reply: without a
// count a member, or null if the key is missing; with a positive count so many
// different members, all of them from the highest score down if there are no
// more; with a negative count so many that may repeat.
//
// Source: Redis 7.0 docs for ZRANDMEMBER. Redis goes on without end for a huge
// negative count; here a reply above maxRandomReply is an error.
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

// randomRepeating replies count members drawn independently of each other.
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

// randomDistinct replies count different members, fewer than z has. They are
// the first ones of a shuffle of the ranks, of which only those that have
// changed places are kept.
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
