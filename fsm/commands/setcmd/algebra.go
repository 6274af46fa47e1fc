package setcmd

import (
	"cmp"
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/hyperloglog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
)

// Intersection, union and difference of sets. A missing key is an empty set. The
// order of a result is a function of the sets and their order alone, and the
// encoding of a stored one is that which Redis 7.0 arrives at, step by step:
// see difference.

// sinter implements SINTER key [key ...].
//
// Source: Redis 7.0 docs for SINTER. Reply: a set, which RESP2 has as an array.
func sinter(c *call.ReadCall) {
	sets, ok := readSets(c, c.Args[1:])
	if !ok {
		return
	}
	found, n := resp.Writer{Proto: c.Proto}, 0
	intersect(sets, func(member []byte) bool {
		found.Bulk(member)
		n++
		return true
	})
	c.Set(n)
	c.Raw(found.Buf)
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

// cardQuery is what SINTERCARD and its like are asked to count.
type cardQuery struct {
	sets   []*keyspace.Set // nil for a missing key
	limit  int64           // where to stop
	approx bool
}

// parseCardQuery parses numkeys key [key ...] [LIMIT limit], and, if there is such an
// option, APPROX, or writes the error. A limit of 0 is none.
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

// readSets returns the sets at keys, nil for a missing key, or false after it
// has written WRONGTYPE.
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

// storeSet puts a result under the first key, without an expiry, and replies its
// size.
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

// intersect calls visit with every member that all sets have, until it returns
// false, in the order of the smallest set, the first of several.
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

// difference returns a set of the members that only the first set has.
//
// It either looks up each member of the first set in the others, at a cost of
// about the size of the first for every set, or copies the first set and
// removes the members of the others, at the cost of the size of them all. The
// second way leaves a dictionary behind where the first may find that integers
// are left; the choice between them is that of Redis, which gives the first,
// faster step the benefit of a factor of two.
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

// eachInDifference calls visit with the members of first that none of the others has,
// until it returns false. Large sets come first, because they are the most
// likely to have one.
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
