package stringcmd

import (
	"bytes"
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// incr implements INCR key.
func incr(c *call.WriteCall) { addInt(c, 1) }

// decr implements DECR key.
func decr(c *call.WriteCall) { addInt(c, -1) }

// incrby implements INCRBY key increment.
func incrby(c *call.WriteCall) {
	if n, ok := c.IntArg(2); ok {
		addInt(c, n)
	}
}

// decrby implements DECRBY key decrement.
func decrby(c *call.WriteCall) {
	n, ok := c.IntArg(2)
	if !ok {
		return
	}
	if n == math.MinInt64 {
		c.Error(errDecrement)
		return
	}
	addInt(c, -n)
}

// addInt adds n to the integer at the first key, and replies with the sum. A missing key counts as
// 0. The expiry is kept.
func addInt(c *call.WriteCall, n int64) {
	key := c.Args[1]
	e, ok := c.ModifyKind(key, keyspace.KindString)
	if !ok {
		return
	}
	old := int64(0)
	if e != nil {
		if old, ok = stringInt(e); !ok {
			c.Error(call.ErrNotInteger)
			return
		}
	}
	if n > 0 && old > math.MaxInt64-n || n < 0 && old < math.MinInt64-n {
		c.Error(call.ErrOverflow)
		return
	}
	if c.RecordsMutations() {
		recordIncrement(c, e)
	}
	if e == nil {
		c.Put(key, keyspace.NewInt(old+n))
	} else {
		e.SetValue(keyspace.NewInt(old + n))
	}
	c.Changed('$', "incrby", key)
	c.Int(old + n)
}

// stringInt parses a string value as an integer.
func stringInt(e *keyspace.Entry) (int64, bool) {
	if n, ok := e.Int(); ok {
		return n, true
	}
	return keyspace.ParseInt(e.Str(nil))
}

// stringFloat parses a string value as a floating-point number.
func stringFloat(e *keyspace.Entry) (keyspace.Extended, bool) {
	var buf [20]byte
	return keyspace.ParseExtended(e.Str(buf[:]))
}

// incrbyfloat implements INCRBYFLOAT key increment. Reply: the sum as text, which
// is also the new value.
//
// Source: Redis 7.0 docs for INCRBYFLOAT. The sum is computed and printed as
// Redis on x86 does it (keyspace.Extended), so it is the same on every replica.
func incrbyfloat(c *call.WriteCall) {
	key := c.Args[1]
	e, ok := c.ModifyKind(key, keyspace.KindString)
	if !ok {
		return
	}
	var old keyspace.Extended
	if e != nil {
		if old, ok = stringFloat(e); !ok {
			c.Error(call.ErrNotFloat)
			return
		}
	}
	incr, ok := keyspace.ParseExtended(c.Args[2])
	if !ok {
		c.Error(call.ErrNotFloat)
		return
	}
	var buf [64]byte
	sum, ok := keyspace.AppendIncrFloat(buf[:0], &old, &incr)
	if !ok {
		c.Error(call.ErrNaNOrInf)
		return
	}
	if c.RecordsMutations() {
		recordIncrement(c, e)
	}
	if e == nil {
		c.Put(key, keyspace.NewText(sum))
	} else {
		e.SetValue(keyspace.NewText(sum))
	}
	c.Changed('$', "incrbyfloat", key)
	if c.Propagating() {
		// The copy keeps buf on the stack.
		c.Propagate(wordSet, key, bytes.Clone(sum), []byte("KEEPTTL"))
	}
	c.Bulk(sum)
}
