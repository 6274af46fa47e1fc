package zsetcmd

import (
	"cmp"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// zoperation is a union, an intersection or a difference.
type zoperation uint8

const (
	zUnion zoperation = iota
	zInter
	zDiff
)

// zinput is a sorted set, or a set whose members all have the score 1, or a key
// that is missing.
type zinput struct {
	zset       *keyspace.ZSet
	set        *keyspace.Set
	weight     float64
	unitScores bool // all members count as if they had the score 1
}

func (in *zinput) len() int {
	switch {
	case in.zset != nil:
		return in.zset.Len()
	case in.set != nil:
		return in.set.Len()
	}
	return 0
}

// score returns the unweighted score of a member, and whether it exists.
func (in *zinput) score(member []byte) (float64, bool) {
	switch {
	case in.zset != nil:
		score, ok := in.zset.Score(member)
		if ok && in.unitScores {
			score = 1
		}
		return score, ok
	case in.set != nil:
		return 1, in.set.Contains(member)
	}
	return 0, false
}

// each calls fn for every member until it returns false.
func (in *zinput) each(fn func(member []byte, score float64) bool) {
	switch {
	case in.zset != nil && in.unitScores:
		in.zset.Range(0, in.zset.Len(), false, func(member []byte, _ float64) bool { return fn(member, 1) })
	case in.zset != nil:
		in.zset.Range(0, in.zset.Len(), false, fn)
	case in.set != nil:
		in.set.Each(func(member []byte) bool { return fn(member, 1) })
	}
}

// weighted returns score times the input's weight. The conversion forces rounding, so that the
// compiler cannot fuse the product with a later sum. Zero times infinity gives 0.
func (in *zinput) weighted(score float64) float64 {
	p := float64(in.weight * score)
	if math.IsNaN(p) {
		return 0
	}
	return p
}

// zcombination is an operation with its inputs and options.
type zcombination struct {
	op           zoperation
	inputs       []zinput
	aggregate    func(a, b float64) float64
	counts       bool // With AGGREGATE COUNT, aggregate sums the weights.
	afterRedis70 bool // AGGREGATE COUNT appears. Redis 7.0 rejects it even if it is overridden.
	withScores   bool
	limit        int64 // The LIMIT of ZINTERCARD, or 0 for none.
}

// aggregateCount describes AGGREGATE COUNT, which Redis added in 8.8. numKeys is the index of the
// command's numkeys argument.
func aggregateCount(numKeys int) call.Option {
	return call.Option{Word: "COUNT", From: numKeys + 2, Level: rules.LaterCommands, In: func(args [][]byte) bool {
		if len(args) <= numKeys {
			return false
		}
		n, ok := keyspace.ParseInt(args[numKeys])
		if !ok || n < 0 || n > int64(len(args)) {
			return false
		}
		for i := numKeys + int(n) + 2; i < len(args); i++ {
			if call.IsWord(args[i], "COUNT") && call.IsWord(args[i-1], "AGGREGATE") {
				return true
			}
		}
		return false
	}}
}

// aggregates are the functions of the AGGREGATE option. The sum of opposite infinities is 0. MIN
// and MAX return a unless b is strictly smaller or larger, which treats NaN and signed zeros as
// Redis does.
var aggregates = []struct {
	name string
	of   func(a, b float64) float64
}{
	{"SUM", func(a, b float64) float64 {
		if s := a + b; !math.IsNaN(s) {
			return s
		}
		return 0
	}},
	{"MIN", func(a, b float64) float64 {
		if b < a {
			return b
		}
		return a
	}},
	{"MAX", func(a, b float64) float64 {
		if b > a {
			return b
		}
		return a
	}},
	{"COUNT", nil}, // SUM, with every score taken as 1.
}

// zform selects whether a combination is returned, stored or counted. That also determines its
// options.
type zform uint8

const (
	zReply zform = iota
	zStore
	zCount
)

// parseCombination parses a combination whose numkeys is argument i, or writes the error. name is
// the command's name in lower case, and find looks up a key.
func parseCombination(c *call.Request, name string, i int, op zoperation, form zform, find func(key []byte) *keyspace.Entry) (*zcombination, bool) {
	numKeys, ok := c.IntArg(i)
	if !ok {
		return nil, false
	}
	keys := c.Args[i+1:]
	switch {
	case numKeys < 1:
		c.Error(errNoInput(name))
		return nil, false
	case numKeys > int64(len(keys)):
		c.Error(call.ErrSyntax)
		return nil, false
	}
	keys = keys[:numKeys]
	z := &zcombination{op: op, inputs: make([]zinput, len(keys)), aggregate: aggregates[0].of}
	for n, key := range keys {
		in := &z.inputs[n]
		in.weight = 1
		e := find(key)
		switch {
		case e == nil:
		case e.Kind() == keyspace.KindZSet:
			zset := *e.ZSet() // Looking up another key may move the entry.
			in.zset = &zset
		case e.Kind() == keyspace.KindSet:
			in.set = e.Set()
		default:
			c.Error(call.ErrWrongType)
			return nil, false
		}
	}
	if !combinationOptions(c, z, i+1+len(keys), form) {
		return nil, false
	}
	if op != zDiff {
		// As in Redis, small inputs come first. This also determines the order of summation.
		slices.SortStableFunc(z.inputs, func(a, b zinput) int { return cmp.Compare(a.len(), b.len()) })
	}
	return z, true
}

// combinationOptions parses the options starting at argument i, or writes the error.
func combinationOptions(c *call.Request, z *zcombination, i int, form zform) bool {
	scored := z.op != zDiff && form != zCount // scores are computed
	for i < len(c.Args) {
		a, left := c.Args[i], len(c.Args)-i-1
		switch {
		case scored && left >= len(z.inputs) && call.IsWord(a, "WEIGHTS"):
			for n := range z.inputs {
				i++
				var ok bool
				if z.inputs[n].weight, ok = keyspace.ParseFloat(c.Args[i]); !ok {
					c.Error(errWeight)
					return false
				}
			}
		case scored && left >= 1 && call.IsWord(a, "AGGREGATE"):
			i++
			n := 0
			for n < len(aggregates) && !call.IsWord(c.Args[i], aggregates[n].name) {
				n++
			}
			if n == len(aggregates) {
				c.Error(call.ErrSyntax)
				return false
			}
			z.aggregate, z.counts = aggregates[n].of, aggregates[n].of == nil
			if z.counts {
				z.aggregate, z.afterRedis70 = aggregates[0].of, true
			}
			for i := range z.inputs {
				z.inputs[i].unitScores = z.counts
			}
		case form == zReply && call.IsWord(a, "WITHSCORES"):
			z.withScores = true
		case form == zCount && left >= 1 && call.IsWord(a, "LIMIT"):
			i++
			n, ok := keyspace.ParseInt(c.Args[i])
			if !ok || n < 0 {
				c.Error(call.ErrLimit)
				return false
			}
			z.limit = n
		default:
			c.Error(call.ErrSyntax)
			return false
		}
		i++
	}
	return true
}

// result returns the combination as a new sorted set. It uses the large encoding, which preserves
// scores exactly, including the sign of zero.
func (z *zcombination) result() *keyspace.ZSet {
	out := keyspace.NewBigZSet(0)
	add := func(member []byte, score float64) { out.Add(member, score, nil) }
	switch z.op {
	case zUnion:
		return keyspace.CollectZSet(z.weightedMembers, z.aggregate)
	case zInter:
		z.inter(func(member []byte, score float64) bool {
			add(member, score)
			return true
		})
	case zDiff:
		z.diff(add)
	}
	return out
}

// weightedMembers yields the members of all inputs, with their weighted scores.
func (z *zcombination) weightedMembers(yield func(member []byte, score float64) bool) {
	for i, more := 0, true; more && i < len(z.inputs); i++ {
		in := &z.inputs[i]
		in.each(func(member []byte, score float64) bool {
			more = yield(member, in.weighted(score))
			return more
		})
	}
}

// inter calls fn for each member of the intersection, until fn returns false.
func (z *zcombination) inter(fn func(member []byte, score float64) bool) {
	first, rest := &z.inputs[0], z.inputs[1:]
	first.each(func(member []byte, score float64) bool {
		score = first.weighted(score)
		for i := range rest {
			other, ok := rest[i].score(member)
			if !ok {
				return true
			}
			// As in Redis, a NaN product is passed to the aggregate instead of becoming 0.
			score = z.aggregate(score, float64(rest[i].weight*other))
		}
		return fn(member, score)
	})
}

func (z *zcombination) diff(add func(member []byte, score float64)) {
	z.inputs[0].each(func(member []byte, score float64) bool {
		for i := range z.inputs[1:] {
			if _, ok := z.inputs[1+i].score(member); ok {
				return true
			}
		}
		add(member, score)
		return true
	})
}

// zunion implements ZUNION numkeys key [key ...] [WEIGHTS weight [weight ...]]
// [AGGREGATE <SUM | MIN | MAX | COUNT>] [WITHSCORES].
//
// Source: Redis 7.0 docs for ZUNION. Reply: the members in order, with scores on
// request.
func zunion(c *call.ReadCall) { replyCombination(c, "zunion", zUnion) }

// zinter implements ZINTER, with the arguments of ZUNION.
func zinter(c *call.ReadCall) { replyCombination(c, "zinter", zInter) }

// zdiff implements ZDIFF numkeys key [key ...] [WITHSCORES]. The scores are
// those of the first input.
func zdiff(c *call.ReadCall) { replyCombination(c, "zdiff", zDiff) }

func replyCombination(c *call.ReadCall, name string, op zoperation) {
	z, ok := parseCombination(&c.Request, name, 1, op, zReply, c.Find)
	if !ok {
		return
	}
	result := z.result()
	memberArray(&c.Request, result.Len(), z.withScores)
	result.Range(0, result.Len(), false, func(member []byte, score float64) bool {
		replyMember(c, member, score, z.withScores)
		return true
	})
}

// zintercard implements ZINTERCARD numkeys key [key ...] [LIMIT limit]. Reply:
// the size of the intersection, or the limit if that is less and not 0.
func zintercard(c *call.ReadCall) {
	z, ok := parseCombination(&c.Request, "zintercard", 1, zInter, zCount, c.Find)
	if !ok {
		return
	}
	n := int64(0)
	z.inter(func([]byte, float64) bool {
		n++
		return n != z.limit
	})
	c.Int(n)
}
