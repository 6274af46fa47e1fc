package keycmd

import (
	"math"
	"strings"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/glob"
	"github.com/quorate/quorate/slots/hashslot"
)

// keys implements KEYS pattern. Reply: the matching keys, in SCAN order.
//
// Source: Redis 7.0 docs for KEYS.
func keys(c *call.ReadCall) {
	all := string(c.Args[1]) == "*"
	mark, n := c.Mark(), 0
	var buf []byte
	c.Database().Scan(0, math.MaxInt, func(e *keyspace.Entry) {
		if c.Alive(e) == nil || !c.Visible(e) {
			return
		}
		buf = append(buf[:0], e.Key()...)
		if all || glob.Match(c.Args[1], buf, false) {
			c.Bulk(buf)
			n++
		}
	})
	c.InsertArray(mark, n)
}

// The low bits of a SCAN cursor are a position within a slot, and the next 14 bits are the slot.
// The higher bits are reserved for callers that scan several shards.
const (
	positionBits = 32
	cursorBits   = positionBits + 14
)

// scan implements SCAN cursor [MATCH pattern] [COUNT count] [TYPE type].
//
// Source: Redis 7.0 docs for SCAN. Reply: the next cursor, and keys. The cursor
// is that of keyspace.DB.Scan.
func scan(c *call.ReadCall) {
	cursor, ok := c.ScanCursor(1)
	if !ok {
		return
	}
	// The cursor dates from when the server had several shards. Its position refers to another
	// shard, so restart the slot.
	if cursor>>cursorBits != 0 {
		cursor = cursor >> positionBits & (hashslot.Count - 1) << positionBits
	}
	o, ok := c.ScanOptions(2, "TYPE")
	if !ok {
		return
	}
	mark := c.Mark()
	n := 0
	var buf []byte
	next := c.Database().Scan(cursor, o.Count, func(e *keyspace.Entry) {
		if c.Alive(e) == nil || !c.Visible(e) || o.Type != nil && !strings.EqualFold(string(o.Type), e.TypeName()) {
			return
		}
		buf = append(buf[:0], e.Key()...)
		if o.Matches(buf) {
			c.Bulk(buf)
			n++
		}
	})
	c.InsertScan(mark, next, n)
}
