package setcmd

import (
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
)

// srandmember implements SRANDMEMBER key [count]. Reply: one member or null without a count, up to
// count distinct members for a positive count, or -count members that may repeat for a negative
// one.
//
// Source: Redis 7.0 docs for SRANDMEMBER.
func srandmember(c *call.ReadCall) {
	if len(c.Args) > 3 {
		c.Error(call.ErrSyntax)
		return
	}
	withCount, count, ok := len(c.Args) == 3, int64(0), true
	if withCount {
		if count, ok = c.IntArgIn(2, -math.MaxInt64, math.MaxInt64); !ok {
			return
		}
	}
	s, ok := readSet(c, c.Args[1])
	if !ok {
		return
	}
	n := s.Len()
	var scratch listpack.Scratch
	switch {
	case !withCount && n == 0:
		c.Null()
	case !withCount:
		c.Bulk(s.At(c.Rand().IntN(n), &scratch))
	case n == 0 || count == 0:
		c.Array(0)
	case count < 0:
		c.ReplyRepeated(-count, 1, func() { c.Bulk(s.At(c.Rand().IntN(n), &scratch)) })
	default:
		k := int(min(count, int64(n)))
		c.Array(k)
		c.Rand().Sample(n, k, func(i int) { c.Bulk(s.At(i, &scratch)) })
	}
}

// spop implements SPOP key [count]. Reply: one member or null without a count, and otherwise a set
// of up to count members. The log entry's seed determines the choice, so all replicas remove the
// same members.
//
// Source: Redis 7.0 docs for SPOP.
func spop(c *call.WriteCall) {
	if len(c.Args) > 3 {
		c.Error(call.ErrSyntax)
		return
	}
	withCount, count := len(c.Args) == 3, int64(1)
	if withCount {
		var ok bool
		if count, ok = keyspace.ParseInt(c.Args[2]); !ok || count < 0 {
			c.Error(call.ErrMustPositive)
			return
		}
	}
	key := c.Args[1]
	e, ok := c.ModifyKind(key, keyspace.KindSet)
	switch {
	case !ok:
		return
	case e == nil && !withCount:
		c.Null()
		return
	case e == nil || count == 0:
		c.Set(0)
		return
	}
	s := e.Set()
	out := sremBatch{c: c, key: key}
	if withCount && count >= int64(s.Len()) {
		c.Propagate(wordDel, key)
		out.c = nil
	}
	k := int(min(count, int64(s.Len())))
	if withCount {
		c.Set(k)
	}
	switch {
	case popsEach(s, k):
		popEach(c, s, k, &out)
	default:
		s = popMost(c, s, k, &out)
		e.SetValue(keyspace.NewSetValue(s))
	}
	out.flush()
	c.Shrunk('s', "spop", key, s.Len())
	c.AddChanges(k - 1)
}

// sremBatch propagates the members that SPOP has removed, as SREM commands of up to popBatch
// members.
type sremBatch struct {
	c       *call.WriteCall // If it is nil, nothing is propagated.
	key     []byte
	members [][]byte
}

const popBatch = 1024

func (p *sremBatch) add(member []byte) {
	if p.c == nil || !p.c.Propagating() {
		return
	}
	p.members = append(p.members, append([]byte(nil), member...))
	if len(p.members) == popBatch {
		p.flush()
	}
}

func (p *sremBatch) flush() {
	if len(p.members) > 0 {
		p.c.Propagate(append([][]byte{[]byte("SREM"), p.key}, p.members...)...)
		p.members = p.members[:0]
	}
}

const (
	// keepFactor is the ratio of removed to remaining members from which SPOP builds a new set. It
	// must match Redis, because the new set may have a different encoding.
	keepFactor = 5

	// maxIntsetPops is the most members that SPOP removes from an intset one by one, because each
	// removal copies the intset.
	maxIntsetPops = 64
)

// popsEach reports whether k members are removed one by one.
func popsEach(s *keyspace.Set, k int) bool {
	if _, ints := s.Intset(); ints && k > maxIntsetPops {
		return false
	}
	return (s.Len()-k)*keepFactor > k || k == 1
}

// popEach removes k random members one by one, and replies with them.
func popEach(c *call.WriteCall, s *keyspace.Set, k int, out *sremBatch) {
	var scratch listpack.Scratch
	for range k {
		member := s.At(c.Rand().IntN(s.Len()), &scratch)
		c.Bulk(member)
		out.add(member)
		s.Remove(member)
	}
}

// popMost replies with k members and returns a set of the others.
func popMost(c *call.WriteCall, s *keyspace.Set, k int, out *sremBatch) *keyspace.Set {
	stays := make([]bool, s.Len())
	c.Rand().Sample(len(stays), len(stays)-k, func(i int) { stays[i] = true })
	kept, i := &keyspace.Set{}, 0
	s.Each(func(member []byte) bool {
		if stays[i] {
			kept.Add(member, c.Limits())
		} else {
			c.Bulk(member)
			out.add(member)
		}
		i++
		return true
	})
	return kept
}
