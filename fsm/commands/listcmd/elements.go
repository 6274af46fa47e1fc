package listcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
)

// llen implements LLEN key. A missing key has length 0.
func llen(c *call.ReadCall) {
	l, ok := findList(c, c.Args[1])
	switch {
	case !ok:
	case l == nil:
		c.Int(0)
	default:
		c.Int(int64(l.Len()))
	}
}

// lindex implements LINDEX key index. Reply: the element, or null. Negative indexes count from the
// end. If the key is missing, the index is not validated.
//
// Source: Redis 7.0 docs for LINDEX.
func lindex(c *call.ReadCall) {
	l, ok := findList(c, c.Args[1])
	if !ok {
		return
	}
	if l == nil {
		c.Null()
		return
	}
	index, ok := c.IntArg(2)
	if !ok {
		return
	}
	var scratch listpack.Scratch
	c.Scanned(seekSteps(l, index))
	if value, ok := l.Index(int(index), &scratch); ok {
		c.Bulk(value)
	} else {
		c.Null()
	}
}

// lset implements LSET key index element.
//
// Source: Redis 7.0 docs for LSET. Reply: OK, or an error if there is no such
// key or index.
func lset(c *call.WriteCall) {
	key := c.Args[1]
	l, ok := modifyList(c, key)
	if !ok {
		return
	}
	if l == nil {
		c.Error(call.ErrNoSuchKey)
		return
	}
	index, ok := c.IntArg(2)
	if !ok {
		return
	}
	c.Scanned(seekSteps(l, index))
	if !l.Set(int(index), c.Args[3], c.Limits()) {
		c.Error(errOutOfRange)
		return
	}
	c.Changed('l', "lset", key)
	c.OK()
}

// linsert implements LINSERT key BEFORE|AFTER pivot element.
//
// Source: Redis 7.0 docs for LINSERT. Reply: the new length, 0 if there is no
// list, -1 if there is no pivot in it.
func linsert(c *call.WriteCall) {
	after := call.IsWord(c.Args[2], "AFTER")
	if !after && !call.IsWord(c.Args[2], "BEFORE") {
		c.Error(call.ErrSyntax)
		return
	}
	key, pivot, value := c.Args[1], c.Args[3], c.Args[4]
	l, ok := modifyList(c, key)
	if !ok {
		return
	}
	if l == nil {
		c.Int(0)
		return
	}
	insert, offset := l.InsertBefore, 0
	if after {
		insert, offset = l.InsertAfter, 1
	}
	if c.RecordsMutations() {
		for _, at := range indexesOf(l, pivot, 1) {
			c.Record(key, converge.Splice(at+offset, 0, value))
		}
	}
	if !insert(pivot, value, c.Limits()) {
		c.Int(-1)
		return
	}
	c.Changed('l', "linsert", key)
	c.Int(int64(l.Len()))
}

// lrange implements LRANGE key start stop.
//
// Source: Redis 7.0 docs for LRANGE. Both ends are inclusive; negative ones
// count from the end of the list.
func lrange(c *call.ReadCall) {
	start, ok := c.IntArg(2)
	if !ok {
		return
	}
	stop, ok := c.IntArg(3)
	if !ok {
		return
	}
	l, ok := findList(c, c.Args[1])
	if !ok {
		return
	}
	if l == nil {
		c.Array(0)
		return
	}
	mark, n := c.Mark(), 0
	c.Scanned(seekSteps(l, start))
	l.Range(int(start), int(stop), func(value []byte) bool {
		c.Bulk(value)
		n++
		return true
	})
	c.InsertArray(mark, n)
}

// lrem implements LREM key count element.
//
// Source: Redis 7.0 docs for LREM. Reply: how many elements were removed.
func lrem(c *call.WriteCall) {
	count, ok := signedArg(&c.ReadCall, 2)
	if !ok {
		return
	}
	key := c.Args[1]
	l, ok := modifyList(c, key)
	if !ok {
		return
	}
	if l == nil {
		c.Int(0)
		return
	}
	if c.RecordsMutations() {
		if gone := indexesOf(l, c.Args[3], int(count)); len(gone) > 0 {
			c.Record(key, converge.Remove(gone))
		}
	}
	removed, compared := l.RemoveCounting(int(count), c.Args[3])
	c.Scanned(int64(min(compared+l.Nodes(), l.MemUsage()/64)))
	if removed > 0 {
		c.Shrunk('l', "lrem", key, l.Len())
		c.AddChanges(removed - 1)
	}
	c.Int(int64(removed))
}

// ltrim implements LTRIM key start stop. Reply: OK, even for a missing key. For an existing list,
// the event is raised even if nothing was removed.
//
// Source: Redis 7.0 docs for LTRIM.
func ltrim(c *call.WriteCall) {
	start, ok := c.IntArg(2)
	if !ok {
		return
	}
	stop, ok := c.IntArg(3)
	if !ok {
		return
	}
	key := c.Args[1]
	l, ok := modifyList(c, key)
	if !ok {
		return
	}
	if l != nil {
		before := l.Len()
		l.Trim(int(start), int(stop))
		if c.RecordsMutations() {
			recordTrim(c, before, int(start), l.Len())
		}
		c.Shrunk('l', "ltrim", key, l.Len())
		c.AddChanges(before - l.Len() - 1)
	}
	c.OK()
}

// seekSteps estimates how many nodes lie between an index and the nearer end.
func seekSteps(l *keyspace.List, index int64) int64 {
	n := int64(max(l.Len(), 1))
	distance := min(max(index, -(index+1)), n)
	return min(distance, n-distance) * int64(l.Nodes()) / n
}
