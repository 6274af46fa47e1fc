package zsetcmd

import (
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// zadd implements ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member [score member ...]. Reply:
// the number of added members, or with CH of added and updated members. With INCR, the reply is the
// new score, or null if a condition was not met.
//
// Source: Redis 7.0 docs for ZADD.
func zadd(c *call.WriteCall) { setScores(c, zaddOptions{}) }

// zincrby implements ZINCRBY key increment member. Reply: the new score. As in Redis, it runs as
// ZADD with INCR, so an increment that spells a ZADD option is parsed as that option.
func zincrby(c *call.WriteCall) { setScores(c, zaddOptions{incr: true}) }

type zaddOptions struct{ nx, xx, gt, lt, ch, incr bool }

// parseZaddOptions parses the options into o and returns the index of the first
// score, or writes the error.
func parseZaddOptions(c *call.Request, o *zaddOptions) (first int, ok bool) {
	words := []struct {
		name string
		set  *bool
	}{{"NX", &o.nx}, {"XX", &o.xx}, {"CH", &o.ch}, {"INCR", &o.incr}, {"GT", &o.gt}, {"LT", &o.lt}}
	first = 2
options:
	for ; first < len(c.Args); first++ {
		for i := range words {
			if call.IsWord(c.Args[first], words[i].name) {
				*words[i].set = true
				continue options
			}
		}
		break
	}
	n := len(c.Args) - first
	switch {
	case n == 0 || n%2 != 0:
		c.Error(call.ErrSyntax)
	case o.nx && o.xx:
		c.Error(errZaddNXXX)
	case o.gt && o.nx || o.lt && o.nx || o.gt && o.lt:
		c.Error(errZaddGTLTNX)
	case o.incr && n > 2:
		c.Error(errZaddIncr)
	default:
		return first, true
	}
	return 0, false
}

// setScores sets or increments scores. It changes nothing unless all scores are valid.
func setScores(c *call.WriteCall, o zaddOptions) {
	first, ok := parseZaddOptions(&c.Request, &o)
	if !ok {
		return
	}
	pairs := c.Args[first:]
	scores := make([]float64, len(pairs)/2)
	for i := range scores {
		if scores[i], ok = keyspace.ParseFloat(pairs[2*i]); !ok {
			c.Error(call.ErrNotFloat)
			return
		}
	}
	key := c.Args[1]
	z, ok := modifyZSet(c, key)
	if !ok {
		return
	}
	if z == nil && !o.xx {
		z = new(keyspace.ZSet)
		z.Reserve(pairs, c.Limits())
		z = c.Put(key, keyspace.NewZSetValue(z)).ZSet() // Without XX, it cannot remain empty.
	}
	var done [zaddOutcomes]int64
	var score float64
	recording := c.RecordsMutations()
	for i := 0; z != nil && i < len(scores); i++ {
		var what zaddOutcome
		member := pairs[2*i+1]
		old, exists := z.Score(member)
		score, what = o.apply(z, member, old, exists, scores[i], c.Limits())
		if done[what]++; recording {
			recordScore(c, &o, member, old, exists, what)
		}
	}
	replyScores(c, &o, &done, score)
	if done[zaddAdded]+done[zaddUpdated] == 0 {
		return
	}
	event := "zadd"
	if o.incr {
		event = "zincr"
	}
	c.Changed('z', event, key)
	c.AddChanges(int(done[zaddAdded]+done[zaddUpdated]) - 1)
}

// replyScores writes the reply for setScores. score is the last resulting score.
func replyScores(c *call.WriteCall, o *zaddOptions, done *[zaddOutcomes]int64, score float64) {
	switch {
	case done[zaddNaN] > 0:
		c.Error(errScoreNaN)
	case o.incr && done[zaddAdded]+done[zaddUpdated]+done[zaddSame] > 0:
		replyScore(&c.ReadCall, score)
	case o.incr:
		c.Null()
	case o.ch:
		c.Int(done[zaddAdded] + done[zaddUpdated])
	default:
		c.Int(done[zaddAdded])
	}
}

// zaddOutcome is the result of ZADD for one member.
type zaddOutcome int

const (
	zaddRefused zaddOutcome = iota // A condition was not met.
	zaddSame                       // The score is unchanged.
	zaddUpdated
	zaddAdded
	zaddNaN // Opposite infinities were added.
	zaddOutcomes
)

// apply adds or updates one member according to the options, and returns its new score. old is its
// current score, if it exists.
func (o *zaddOptions) apply(z *keyspace.ZSet, member []byte, old float64, exists bool, score float64, lim *keyspace.Limits) (float64, zaddOutcome) {
	switch {
	case !exists && o.xx, exists && o.nx:
		return 0, zaddRefused
	case !exists:
		z.Add(member, score, lim)
		return score, zaddAdded
	case o.incr:
		score += old
	}
	switch {
	case math.IsNaN(score):
		return 0, zaddNaN
	case o.lt && score >= old, o.gt && score <= old:
		return 0, zaddRefused
	case score == old:
		return score, zaddSame
	}
	z.Add(member, score, lim)
	return score, zaddUpdated
}

// zaddInPlace reports whether ZADD is certain not to add a member. Changing a score does not count
// as growth.
func zaddInPlace(c *call.ReadCall) bool {
	first, ok := parseZaddOptions(&c.Request, &zaddOptions{})
	return !ok || hasMembers(c, first+1)
}

// zincrbyInPlace is like zaddInPlace, for ZINCRBY.
func zincrbyInPlace(c *call.ReadCall) bool { return hasMembers(c, 3) }

// hasMembers reports whether every second argument, starting at index first, is a member of the
// sorted set. It also returns true for a key of another type.
func hasMembers(c *call.ReadCall, first int) bool {
	z := c.Peek(c.Args[1])
	if z == nil || z.Kind() != keyspace.KindZSet {
		return z != nil
	}
	for i := first; i < len(c.Args); i += 2 {
		if _, ok := z.ZSet().Score(c.Args[i]); !ok {
			return false
		}
	}
	return true
}

// zaddAdds predicts only ZADD key score member, because several members could include duplicates.
func zaddAdds(args [][]byte) call.Added {
	if len(args) == 4 {
		if _, ok := keyspace.ParseFloat(args[2]); ok {
			return call.Added{Kind: keyspace.KindZSet, Count: 1}
		}
	}
	return call.Added{}
}
