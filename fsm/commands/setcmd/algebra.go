package setcmd

import (
	"cmp"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/hyperloglog"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file implements intersection, union and difference. A missing key counts as an empty set.
// The order of a result depends only on the input sets and their order. A stored result is built in
// the same steps as in Redis 7.0, so that it gets the same encoding. See difference.

// sinter implements SINTER key [key ...]. Reply: a set, or an array in RESP2.
//
// Source: Redis 7.0 docs for SINTER.
func sinter(c *call.ReadCall) {
	sets, ok := readSets(c, c.Args[1:])
	if !ok {
		return
	}
	mark, n := c.Mark(), 0
	intersect(sets, func(member []byte) bool {
		c.Bulk(member)
		n++
		return true
	})
	c.InsertSet(mark, n)
}

// sunion implements SUNION key [key ...].
func sunion(c *call.ReadCall) {
	if sets, ok := readSets(c, c.Args[1:]); ok {
		replySet(&c.Request, union(sets, c.Limits()))
	}
}

// sdiff implements SDIFF key [key ...].
func sdiff(c *call.ReadCall) {
	if sets, ok := readSets(c, c.Args[1:]); ok {
		replySet(&c.Request, difference(sets, c.Limits()))
	}
}

// cardQuery holds the arguments of SINTERCARD, SUNIONCARD or SDIFFCARD.
type cardQuery struct {
	sets   []*keyspace.Set // nil for a missing key
	limit  int64           // where to stop
	approx bool
}

// parseCardQuery parses numkeys key [key ...] [LIMIT limit], or writes the error. It also accepts
// APPROX if approx is set. LIMIT 0 means no limit.
func parseCardQuery(c *call.ReadCall, approx bool) (q cardQuery, ok bool) {
	numKeys, ok := keyspace.ParseInt(c.Args[1])
	switch {
	case !ok || numKeys < 1:
		c.Error(call.ErrNumKeys)
		return q, false
	case numKeys > int64(len(c.Args)-2):
		c.Error(call.ErrNumKeysArgs)
		return q, false
	}
	for i := 2 + int(numKeys); i < len(c.Args); i++ {
		if approx && call.IsWord(c.Args[i], "APPROX") {
			q.approx = true
			continue
		}
		if !call.IsWord(c.Args[i], "LIMIT") || i+1 == len(c.Args) {
			c.Error(call.ErrSyntax)
			return q, false
		}
		i++
		if q.limit, ok = keyspace.ParseInt(c.Args[i]); !ok || q.limit < 0 {
			c.Error(call.ErrLimit)
			return q, false
		}
	}
	if q.limit == 0 {
		q.limit = math.MaxInt64
	}
	q.sets, ok = readSets(c, c.Args[2:2+numKeys])
	return q, ok
}

// sintercard implements SINTERCARD numkeys key [key ...] [LIMIT limit].
//
// Source: Redis 7.0 docs for SINTERCARD.
func sintercard(c *call.ReadCall) {
	q, ok := parseCardQuery(c, false)
	if !ok {
		return
	}
	n := int64(0)
	intersect(q.sets, func([]byte) bool {
		n++
		return n < q.limit
	})
	c.Int(n)
}

// sunioncard implements SUNIONCARD numkeys key [key ...] [APPROX] [LIMIT limit].
//
// Source: Redis 8.10 docs for SUNIONCARD. With APPROX it estimates as PFCOUNT
// does, which needs no memory for the members.
func sunioncard(c *call.ReadCall) {
	q, ok := parseCardQuery(c, true)
	if !ok {
		return
	}
	n := int64(0)
	if q.approx {
		var all [hyperloglog.Registers]byte
		for _, s := range q.sets {
			if s != nil && n < q.limit {
				s.Each(func(member []byte) bool {
					hyperloglog.Observe(&all, member)
					return true
				})
				n = int64(hyperloglog.CountAll(&all))
			}
		}
		c.Int(min(n, q.limit))
		return
	}
	seen := &keyspace.Set{}
	for _, s := range q.sets {
		if s != nil && n < q.limit {
			s.Each(func(member []byte) bool {
				seen.Add(member, c.Limits())
				n = int64(seen.Len())
				return n < q.limit
			})
		}
	}
	c.Int(n)
}

// sdiffcard implements SDIFFCARD numkeys key [key ...] [LIMIT limit].
//
// Source: Redis 8.10 docs for SDIFFCARD.
func sdiffcard(c *call.ReadCall) {
	q, ok := parseCardQuery(c, false)
	if !ok {
		return
	}
	n := int64(0)
	eachInDifference(q.sets[0], q.sets[1:], func([]byte) bool {
		n++
		return n < q.limit
	})
	c.Int(n)
}

// sinterstore implements SINTERSTORE destination key [key ...]. Reply: the size
// of the result. An empty one deletes destination.
func sinterstore(c *call.WriteCall) {
	sets, ok := takeSets(c, c.Args[2:])
	if !ok {
		return
	}
	result := &keyspace.Set{}
	intersect(sets, func(member []byte) bool {
		result.Add(member, c.Limits())
		return true
	})
	storeSet(c, "sinterstore", result)
}

// sunionstore implements SUNIONSTORE destination key [key ...]; see sinterstore.
func sunionstore(c *call.WriteCall) {
	if sets, ok := takeSets(c, c.Args[2:]); ok {
		storeSet(c, "sunionstore", union(sets, c.Limits()))
	}
}

// sdiffstore implements SDIFFSTORE destination key [key ...]; see sinterstore.
func sdiffstore(c *call.WriteCall) {
	if sets, ok := takeSets(c, c.Args[2:]); ok {
		storeSet(c, "sdiffstore", difference(sets, c.Limits()))
	}
}

// readSets returns the sets at keys, nil for a missing key, or false if it has written WRONGTYPE.
func readSets(c *call.ReadCall, keys [][]byte) ([]*keyspace.Set, bool) {
	sets := make([]*keyspace.Set, len(keys))
	for i, key := range keys {
		e, ok := c.FindKind(key, keyspace.KindSet)
		if !ok {
			return nil, false
		}
		if e != nil {
			sets[i] = e.Set()
		}
	}
	return sets, true
}

// takeSets is readSets in a write, where expired keys are deleted.
func takeSets(c *call.WriteCall, keys [][]byte) ([]*keyspace.Set, bool) {
	sets := make([]*keyspace.Set, len(keys))
	for i, key := range keys {
		e, ok := c.Take(key, keyspace.KindSet)
		if !ok {
			return nil, false
		}
		if e != nil {
			sets[i] = e.Set()
		}
	}
	return sets, true
}

// storeSet stores result at the first key, without an expiry, and replies with its size.
func storeSet(c *call.WriteCall, event string, result *keyspace.Set) {
	key := c.Args[1]
	if result.Len() > 0 {
		c.Put(key, keyspace.NewSetValue(result))
		c.Changed('s', event, key)
	} else if c.Remove(key) {
		c.Changed('g', "del", key)
	}
	c.Int(int64(result.Len()))
}

// intersect calls visit for each member of the intersection, until visit returns false. It iterates
// over the smallest set, or the first of them if there is a tie.
func intersect(sets []*keyspace.Set, visit func(member []byte) bool) {
	if slices.Contains(sets, nil) {
		return
	}
	bySize := slices.Clone(sets)
	slices.SortStableFunc(bySize, func(a, b *keyspace.Set) int { return cmp.Compare(a.Len(), b.Len()) })
	bySize[0].Each(func(member []byte) bool {
		for _, s := range bySize[1:] {
			if s != bySize[0] && !s.Contains(member) {
				return true
			}
		}
		return visit(member)
	})
}

// union returns a set of the members of all sets.
func union(sets []*keyspace.Set, lim *keyspace.Limits) *keyspace.Set {
	result := &keyspace.Set{}
	for _, s := range sets {
		addAll(result, s, lim)
	}
	return result
}

// addAll puts the members of s, which may be nil, into result.
func addAll(result, s *keyspace.Set, lim *keyspace.Limits) {
	if s == nil {
		return
	}
	s.Each(func(member []byte) bool {
		result.Add(member, lim)
		return true
	})
}

// difference returns the members that are only in the first set.
//
// There are two algorithms. One looks up each member of the first set in the others, which costs
// the size of the first set times the number of sets. The other copies the first set and removes
// the members of the others, which costs the total size of all sets. The second can leave a
// dictionary where the first produces an intset, so the choice follows Redis, which halves the
// estimate for the first because its steps are faster.
func difference(sets []*keyspace.Set, lim *keyspace.Limits) *keyspace.Set {
	result := &keyspace.Set{}
	first, others := sets[0], sets[1:]
	if first == nil || slices.Contains(others, first) {
		return result
	}
	lookups, removals := first.Len(), first.Len()
	for _, s := range others {
		if s != nil {
			lookups += first.Len()
			removals += s.Len()
		}
	}
	if lookups/2 <= removals {
		addDifference(result, first, others, lim)
		return result
	}
	addAll(result, first, lim)
	for _, s := range others {
		if s != nil {
			s.Each(func(member []byte) bool {
				result.Remove(member)
				return result.Len() > 0
			})
		}
	}
	return result
}

// addDifference puts the members of first that none of the others has into result.
func addDifference(result, first *keyspace.Set, others []*keyspace.Set, lim *keyspace.Limits) {
	eachInDifference(first, others, func(member []byte) bool {
		result.Add(member, lim)
		return true
	})
}

// eachInDifference calls visit for each member of first that is in none of the others, until visit
// returns false. It checks large sets first, because they are the most likely to contain a member.
func eachInDifference(first *keyspace.Set, others []*keyspace.Set, visit func(member []byte) bool) {
	if first == nil {
		return
	}
	others = slices.DeleteFunc(slices.Clone(others), func(s *keyspace.Set) bool { return s == nil })
	slices.SortStableFunc(others, func(a, b *keyspace.Set) int { return cmp.Compare(b.Len(), a.Len()) })
	first.Each(func(member []byte) bool {
		for _, s := range others {
			if s.Contains(member) {
				return true
			}
		}
		return visit(member)
	})
}
