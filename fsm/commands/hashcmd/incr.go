package hashcmd

import (
	"bytes"
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
)

// hincrby implements HINCRBY key field increment. Reply: the sum.
//
// After the lookup, only an existing field can cause an error, so a new hash is never left empty.
//
// Source: Redis 7.0 docs for HINCRBY.
func hincrby(c *call.WriteCall) {
	n, ok := c.IntArg(3)
	if !ok {
		return
	}
	h, ok := ensureHash(c, c.Args[1])
	if !ok {
		return
	}
	old := int64(0)
	var scratch listpack.Scratch
	value, found := h.Get(c.Args[2], &scratch)
	if found {
		if old, ok = keyspace.ParseInt(value); !ok {
			c.Error(errHashNotInteger)
			return
		}
	}
	if n > 0 && old > math.MaxInt64-n || n < 0 && old < math.MinInt64-n {
		c.Error(call.ErrOverflow)
		return
	}
	if c.RecordsMutations() {
		c.Record(c.Args[1], converge.Count(keyspace.KindHash, c.Args[2], value, found))
	}
	var buf [20]byte
	h.SetExpiring(c.Args[2], strconv.AppendInt(buf[:0], old+n, 10), h.ExpireAt(c.Args[2]), c.Limits())
	c.Changed('h', "hincrby", c.Args[1])
	c.Int(old + n)
}

// hincrbyfloat implements HINCRBYFLOAT key field increment. Reply: the sum as text, which is also
// the new value.
//
// See keyspace.Extended for the arithmetic. As in hincrby, a new hash is never left empty.
//
// Source: Redis 7.0 docs for HINCRBYFLOAT.
func hincrbyfloat(c *call.WriteCall) {
	incr, ok := keyspace.ParseExtended(c.Args[3])
	if !ok {
		c.Error(call.ErrNotFloat)
		return
	}
	if incr.IsInf() {
		c.Error(errInfinite)
		return
	}
	h, ok := ensureHash(c, c.Args[1])
	if !ok {
		return
	}
	var old keyspace.Extended
	var scratch listpack.Scratch
	value, found := h.Get(c.Args[2], &scratch)
	if found {
		if old, ok = keyspace.ParseExtended(value); !ok {
			c.Error(errHashNotFloat)
			return
		}
	}
	var buf [64]byte
	sum, ok := keyspace.AppendIncrFloat(buf[:0], &old, &incr)
	if !ok {
		c.Error(call.ErrNaNOrInf)
		return
	}
	if c.RecordsMutations() {
		c.Record(c.Args[1], converge.Count(keyspace.KindHash, c.Args[2], value, found))
	}
	at := h.ExpireAt(c.Args[2])
	h.SetExpiring(c.Args[2], sum, at, c.Limits())
	c.Changed('h', "hincrbyfloat", c.Args[1])
	if c.Propagating() {
		// The copy keeps buf on the stack.
		c.Propagate([]byte("HSET"), c.Args[1], c.Args[2], bytes.Clone(sum))
	}
	if at != 0 {
		c.PropagateFieldExpiry(c.Args[1], at, c.Args[2])
	}
	c.Bulk(sum)
}

// hincrbyInPlace reports whether HINCRBY or HINCRBYFLOAT is certain not to add a field.
func hincrbyInPlace(c *call.ReadCall) bool {
	h := c.Peek(c.Args[1])
	return h != nil && (h.Kind() != keyspace.KindHash || h.Hash().Has(c.Args[2]))
}
