package keycmd

import (
	"math"
	"strings"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/glob"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/slots/hashslot"
)

// keys implements KEYS pattern.
//
// Source: Redis 7.0 docs for KEYS. Reply: the keys that match, in the order of
// the dictionaries.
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

// A cursor of SCAN is a slot, and behind that the place in it. What is in front belongs to whoever walks through several groups.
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
	if cursor>>cursorBits != 0 { // it is from when the server had several groups: its place in the slot is another group's
		cursor = cursor >> positionBits & (hashslot.Count - 1) << positionBits
	}
	o, ok := c.ScanOptions(2, "TYPE")
	if !ok {
		return
	}
	found := resp.Writer{Proto: c.Proto}
	n := 0
	var buf []byte
	next := c.Database().Scan(cursor, o.Count, func(e *keyspace.Entry) {
		if c.Alive(e) == nil || !c.Visible(e) || o.Type != nil && !strings.EqualFold(string(o.Type), e.Kind().String()) {
			return
		}
		buf = append(buf[:0], e.Key()...)
		if o.Matches(buf) {
			found.Bulk(buf)
			n++
		}
	})
	c.ReplyScan(next, n, &found)
}
