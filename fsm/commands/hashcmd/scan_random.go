package hashcmd

import (
	"bytes"
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// hscan implements HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES]. Reply: the next
// cursor (see keyspace.Hash.Scan), and alternating fields and values. The pattern applies to
// fields. For a missing key, the options are ignored and the result is empty.
//
// Source: Redis 7.0 docs for SCAN.
func hscan(c *call.ReadCall) {
	cursor, ok := c.ScanCursor(2)
	if !ok {
		return
	}
	h, ok := readHash(c, c.Args[1])
	if !ok {
		return
	}
	mark := c.Mark()
	if h.Len() == 0 {
		c.InsertScan(mark, 0, 0)
		return
	}
	o, ok := c.ScanOptions(3, "NOVALUES")
	if !ok {
		return
	}
	n := 0
	next := h.Scan(cursor, o.Count, func(field, value []byte) {
		if c.Scanned(1 + int64(len(field))/64); o.Matches(field) {
			c.Bulk(field)
			if n++; !o.KeysOnly {
				c.Bulk(value)
				n++
			}
		}
	})
	c.InsertScan(mark, next, n)
}

// hrandfield implements HRANDFIELD key [count [WITHVALUES]]. Reply: one field or null without a
// count, up to count distinct fields for a positive count, or -count fields that may repeat for a
// negative one. WITHVALUES adds each field's value; in RESP3, the two form a nested array.
//
// Source: Redis 7.0 docs for HRANDFIELD.
func hrandfield(c *call.ReadCall) {
	if len(c.Args) > 2 {
		randomFields(c)
		return
	}
	h, ok := readHash(c, c.Args[1])
	switch {
	case !ok:
	case h.Len() == 0:
		c.Null()
	default:
		var scratch keyspace.HashScratch
		field, _ := h.At(c.Rand().IntN(h.Len()), &scratch)
		c.Bulk(field)
	}
}

// randomFields implements HRANDFIELD with a count.
func randomFields(c *call.ReadCall) {
	count, ok := c.IntArgIn(2, -math.MaxInt64, math.MaxInt64)
	if !ok {
		return
	}
	withValues := len(c.Args) == 4 && call.IsWord(c.Args[3], "WITHVALUES")
	switch {
	case len(c.Args) > 3 && !withValues:
		c.Error(call.ErrSyntax)
		return
	case withValues && (count < -(math.MaxInt64/2) || count > math.MaxInt64/2):
		c.Error(call.ErrRange)
		return
	}
	h, ok := readHash(c, c.Args[1])
	if !ok {
		return
	}
	if h.Len() == 0 || count == 0 {
		c.Array(0)
		return
	}
	perField := 1 // elements that a field adds to the reply's array
	if withValues && c.Proto < 3 {
		perField = 2
	}
	reply := func(field, value []byte) {
		if withValues && c.Proto >= 3 {
			c.Array(2)
		}
		c.Bulk(field)
		if withValues {
			c.Bulk(value)
		}
	}
	if count >= int64(h.Len()) {
		c.Array(perField * h.Len())
		h.Each(func(field, value []byte) bool {
			reply(field, value)
			return true
		})
		return
	}
	at := fieldsByPosition(&h)
	if count < 0 {
		c.ReplyRepeated(-count, perField, func() { reply(at(c.Rand().IntN(h.Len()))) })
		return
	}
	c.Array(perField * int(count))
	c.Rand().Sample(h.Len(), int(count), func(i int) { reply(at(i)) })
}

// fieldsByPosition returns a function for repeated random access to h. It copies the contents of a
// listpack once, because Hash.At would scan it from the start each time.
func fieldsByPosition(h *call.LiveHash) func(i int) (field, value []byte) {
	if _, packed := h.Packed(); !packed {
		var scratch keyspace.HashScratch
		return func(i int) (field, value []byte) { return h.At(i, &scratch) }
	}
	pairs := make([][2][]byte, 0, h.Len())
	h.Each(func(field, value []byte) bool {
		pairs = append(pairs, [2][]byte{bytes.Clone(field), bytes.Clone(value)})
		return true
	})
	return func(i int) (field, value []byte) { return pairs[i][0], pairs[i][1] }
}
