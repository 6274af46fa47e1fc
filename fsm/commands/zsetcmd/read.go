package zsetcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
)

// findZSet returns the sorted set at key. It returns nil, true for a missing key, and nil, false if
// it has written WRONGTYPE.
func findZSet(c *call.ReadCall, key []byte) (*keyspace.ZSet, bool) {
	e, ok := c.FindKind(key, keyspace.KindZSet)
	if e == nil {
		return nil, ok
	}
	return e.ZSet(), true
}

// modifyZSet is like findZSet, but the caller may change the sorted set.
func modifyZSet(c *call.WriteCall, key []byte) (*keyspace.ZSet, bool) {
	e, ok := c.ModifyKind(key, keyspace.KindZSet)
	if e == nil {
		return nil, ok
	}
	return e.ZSet(), true
}

// replyScore replies with a score: a double in RESP3, its text in RESP2.
func replyScore(c *call.ReadCall, score float64) {
	var buf [32]byte
	c.Double(appendDouble(c, buf[:0], score))
}

// appendDouble appends a double in the format of replies. That format depends on the shard's
// feature level, because scripts see replies and ONCE stores them.
func appendDouble(c *call.ReadCall, dst []byte, f float64) []byte {
	if c.Level().Has(rules.ShortNumbers) {
		return resp.AppendDouble(dst, f)
	}
	return keyspace.AppendFloat(dst, f)
}

// memberArray starts an array of n members, which replyMember then writes. Members and scores
// alternate in RESP2, and form pairs in RESP3.
func memberArray(c *call.Request, n int, withScores bool) {
	if withScores && c.Proto < 3 {
		n *= 2
	}
	c.Array(n)
}

// replyMember adds a member to what memberArray has begun.
func replyMember(c *call.ReadCall, member []byte, score float64, withScore bool) {
	if withScore && c.Proto >= 3 {
		c.Array(2)
	}
	c.Bulk(member)
	if withScore {
		replyScore(c, score)
	}
}

// zcard implements ZCARD key. A missing key has no members.
func zcard(c *call.ReadCall) {
	z, ok := findZSet(c, c.Args[1])
	if !ok {
		return
	}
	if z == nil {
		c.Int(0)
		return
	}
	c.Int(int64(z.Len()))
}

// zscore implements ZSCORE key member. Reply: the score, or null if the key or
// the member is missing.
func zscore(c *call.ReadCall) {
	if z, ok := findZSet(c, c.Args[1]); ok {
		replyScoreOf(c, z, c.Args[2])
	}
}

// zmscore implements ZMSCORE key member [member ...]. Reply: each member's score, or null if it is
// missing.
func zmscore(c *call.ReadCall) {
	z, ok := findZSet(c, c.Args[1])
	if !ok {
		return
	}
	c.Array(len(c.Args) - 2)
	for _, member := range c.Args[2:] {
		replyScoreOf(c, z, member)
	}
}

// replyScoreOf replies with the score of member, or null if it is missing or z is nil.
func replyScoreOf(c *call.ReadCall, z *keyspace.ZSet, member []byte) {
	if z != nil {
		if score, ok := z.Score(member); ok {
			replyScore(c, score)
			return
		}
	}
	c.Null()
}

// rankWithScore describes the WITHSCORE option of ZRANK and ZREVRANK, which Redis added in 7.2.
var rankWithScore = call.Option{Word: "WITHSCORE", From: 3, Level: rules.LaterCommands, In: func(args [][]byte) bool { return len(args) > 3 }}

// zrank implements ZRANK key member [WITHSCORE]. Reply: the zero-based rank in ascending order, or
// null if the member is missing. With WITHSCORE, the reply is an array of the rank and the score.
//
// Source: Redis 7.2 docs for ZRANK.
func zrank(c *call.ReadCall) { replyRank(c, false) }

// zrevrank implements ZREVRANK key member [WITHSCORE], which is ZRANK in descending order.
func zrevrank(c *call.ReadCall) { replyRank(c, true) }

func replyRank(c *call.ReadCall, reverse bool) {
	withScore := len(c.Args) > 3
	if withScore && !call.IsWord(c.Args[3], "WITHSCORE") {
		c.Error(call.ErrSyntax)
		return
	}
	z, ok := findZSet(c, c.Args[1])
	if !ok {
		return
	}
	rank, found := 0, false
	if z != nil {
		rank, found = z.Rank(c.Args[2])
	}
	switch {
	case !found && withScore:
		c.NullArray()
		return
	case !found:
		c.Null()
		return
	case reverse:
		rank = z.Len() - 1 - rank
	}
	if withScore {
		c.Array(2)
	}
	c.Int(int64(rank))
	if withScore {
		score, _ := z.Score(c.Args[2])
		replyScore(c, score)
	}
}

// zcount implements ZCOUNT key min max. Reply: how many scores lie in the range.
func zcount(c *call.ReadCall) {
	r, err := scoreRange(c, c.Args[2], c.Args[3])
	if err != nil {
		c.Error(rangeError(err))
		return
	}
	replySpan(c, func(z *keyspace.ZSet) (int, int) { return z.ScoreSpan(r) })
}

// zlexcount implements ZLEXCOUNT key min max. Reply: how many members lie in the
// range.
func zlexcount(c *call.ReadCall) {
	r, err := keyspace.ParseLexRange(c.Args[2], c.Args[3])
	if err != nil {
		c.Error(rangeError(err))
		return
	}
	replySpan(c, func(z *keyspace.ZSet) (int, int) { return z.LexSpan(r, false) })
}

// replySpan replies with the length of a span of the sorted set at the first key.
func replySpan(c *call.ReadCall, span func(*keyspace.ZSet) (start, end int)) {
	z, ok := findZSet(c, c.Args[1])
	if !ok {
		return
	}
	if z == nil {
		c.Int(0)
		return
	}
	start, end := span(z)
	c.Int(int64(end - start))
}

// rangeError is the reply to an error of the keyspace's range parsers.
func rangeError(err error) string { return "ERR " + err.Error() }
