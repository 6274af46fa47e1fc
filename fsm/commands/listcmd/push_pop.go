package listcmd

import (
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/pop"
	"github.com/quorate/quorate/fsm/keyspace"
)

// listEnd is one end of a list.
type listEnd bool

const (
	leftEnd  listEnd = false
	rightEnd listEnd = true
)

// endArg parses argument i as LEFT or RIGHT, or writes the error.
func endArg(c *call.Request, i int) (end listEnd, ok bool) {
	switch {
	case call.IsWord(c.Args[i], "LEFT"):
		return leftEnd, true
	case call.IsWord(c.Args[i], "RIGHT"):
		return rightEnd, true
	}
	c.Error(call.ErrSyntax)
	return leftEnd, false
}

func (e listEnd) push(l *keyspace.List, value []byte, lim *keyspace.Limits) {
	if e == leftEnd {
		l.PushLeft(value, lim)
	} else {
		l.PushRight(value, lim)
	}
}

// pop removes the element at this end of a non-empty list, and appends it to dst.
func (e listEnd) pop(l *keyspace.List, dst []byte) []byte {
	if e == leftEnd {
		dst, _ = l.PopLeft(dst)
	} else {
		dst, _ = l.PopRight(dst)
	}
	return dst
}

func (e listEnd) pushEvent() string {
	if e == leftEnd {
		return "lpush"
	}
	return "rpush"
}

func (e listEnd) popEvent() string {
	if e == leftEnd {
		return "lpop"
	}
	return "rpop"
}

func (e listEnd) popName() []byte {
	if e == leftEnd {
		return wordLPop
	}
	return wordRPop
}

// lpush implements LPUSH key element [element ...]: the last one given ends up
// first. Reply: the new length.
func lpush(c *call.WriteCall) { pushAll(c, leftEnd, true) }

// rpush implements RPUSH key element [element ...]. Reply: the new length.
func rpush(c *call.WriteCall) { pushAll(c, rightEnd, true) }

// lpushx implements LPUSHX key element [element ...]. Reply: the new length, 0
// if there is no list.
func lpushx(c *call.WriteCall) { pushAll(c, leftEnd, false) }

// rpushx implements RPUSHX key element [element ...]. Reply: as for LPUSHX.
func rpushx(c *call.WriteCall) { pushAll(c, rightEnd, false) }

// pushAll implements LPUSH, RPUSH, LPUSHX and RPUSHX.
//
// Source: Redis 7.0 docs for LPUSH.
func pushAll(c *call.WriteCall, end listEnd, create bool) {
	key := c.Args[1]
	l, ok := modifyList(c, key)
	if !ok {
		return
	}
	if l == nil {
		if !create {
			c.Int(0)
			return
		}
		l = createList(c, key)
	}
	for _, value := range c.Args[2:] {
		end.push(l, value, c.Limits())
	}
	c.Changed('l', end.pushEvent(), key)
	c.AddChanges(len(c.Args) - 2 - 1)
	c.Int(int64(l.Len()))
}

// lpop implements LPOP key [count].
func lpop(c *call.WriteCall) { popEnd(c, leftEnd, "lpop") }

// rpop implements RPOP key [count].
func rpop(c *call.WriteCall) { popEnd(c, rightEnd, "rpop") }

// popEnd implements LPOP and RPOP. Reply: one element, or null for a missing key. With a count,
// even 1, the reply is an array, or a null array for a missing key. A count of 0 removes nothing.
//
// Source: Redis 7.0 docs for LPOP.
func popEnd(c *call.WriteCall, end listEnd, name string) {
	if len(c.Args) > 3 {
		c.Error(call.ErrArity(name))
		return
	}
	key, counted, count := c.Args[1], len(c.Args) == 3, int64(1)
	if counted {
		var ok bool
		if count, ok = nonNegativeArg(&c.Request, 2, call.ErrMustPositive); !ok {
			return
		}
	}
	l, ok := modifyList(c, key)
	switch {
	case !ok:
	case l == nil && counted:
		c.NullArray()
	case l == nil:
		c.Null()
	case !counted:
		var buf [64]byte
		c.Bulk(end.pop(l, buf[:0]))
		c.Shrunk('l', end.popEvent(), key, l.Len())
	case count == 0:
		c.Array(0)
	default:
		popMany(c, end, key, l, count)
	}
}

// nonNegativeArg parses argument i as a non-negative integer. It writes errText for anything else.
func nonNegativeArg(c *call.Request, i int, errText string) (int64, bool) {
	n, ok := keyspace.ParseInt(c.Args[i])
	if !ok || n < 0 {
		c.Error(errText)
		return 0, false
	}
	return n, true
}

// popMany pops up to count elements, and replies with them in the order of removal. count must be
// positive.
func popMany(c *call.WriteCall, end listEnd, key []byte, l *keyspace.List, count int64) {
	n := int(min(count, int64(l.Len())))
	c.Array(n)
	if end == leftEnd {
		l.Range(0, n-1, func(value []byte) bool {
			c.Bulk(value)
			return true
		})
		l.Trim(n, -1)
	} else {
		left := n
		l.EachReverse(func(_ int, value []byte) bool {
			c.Bulk(value)
			left--
			return left > 0
		})
		l.Trim(0, -1-n)
	}
	c.Shrunk('l', end.popEvent(), key, l.Len())
	c.AddChanges(n - 1)
}

// rpoplpush implements RPOPLPUSH source destination.
func rpoplpush(c *call.WriteCall) { moveElement(c, rightEnd, leftEnd) }

// lmove implements LMOVE source destination LEFT|RIGHT LEFT|RIGHT.
func lmove(c *call.WriteCall) {
	from, ok := endArg(&c.Request, 3)
	if !ok {
		return
	}
	to, ok := endArg(&c.Request, 4)
	if !ok {
		return
	}
	moveElement(c, from, to)
}

// moveElement implements LMOVE and RPOPLPUSH, and reports whether it has moved an element. Reply:
// the element, or null if the source is missing. If both keys are the same, the list is rotated.
//
// Source: Redis 7.0 docs for LMOVE.
func moveElement(c *call.WriteCall, from, to listEnd) bool {
	source, destination := c.Args[1], c.Args[2]
	src, ok := modifyList(c, source)
	if !ok {
		return false
	}
	if src == nil {
		c.Null()
		return false
	}
	dst, ok := modifyList(c, destination)
	if !ok {
		return false
	}
	if dst == nil {
		dst = createList(c, destination)
	}
	var buf [64]byte
	value := from.pop(src, buf[:0])
	to.push(dst, value, c.Limits())
	c.Changed('l', to.pushEvent(), destination)
	c.Bulk(value)
	c.Shrunk('l', from.popEvent(), source, src.Len())
	c.AddChanges(-1) // Changed and Shrunk have counted one each.
	return true
}

// lmpop implements LMPOP numkeys key [key ...] LEFT|RIGHT [COUNT count]. Reply: the first existing
// key and an array of the popped elements, or a null array. A key of another type is an error,
// unless an earlier key holds a list.
//
// Source: Redis 7.0 docs for LMPOP.
func lmpop(c *call.WriteCall) { pop.First(c, keyspace.KindList, takeElements) }

// takeElements is the pop.TakeFunc for lists.
func takeElements(c *call.WriteCall, key []byte, p pop.Args) bool {
	l, ok := modifyList(c, key)
	if !ok || l == nil {
		return !ok
	}
	c.Array(2)
	c.Bulk(key)
	end, n := listEnd(p.Last), min(p.Count, int64(l.Len()))
	popMany(c, end, key, l, p.Count)
	if c.Propagating() {
		c.Propagate(end.popName(), key, strconv.AppendInt(nil, n, 10))
	}
	return true
}

func pushAdds(args [][]byte) call.Added {
	return call.Added{Kind: keyspace.KindList, Count: len(args) - 2}
}
