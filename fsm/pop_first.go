package fsm

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Lists and sorted sets have the same commands that take something from the first of several keys that has anything: LMPOP and ZMPOP, and
// those that wait until there is something, such as BLPOP and BZPOPMIN. What they share is here.

// manyPop are the arguments of LMPOP, BLMPOP, ZMPOP and BZMPOP.
type manyPop struct {
	keys  [][]byte
	last  bool // RIGHT or MAX, not LEFT or MIN
	count int64
}

// manyPopArgs parses numkeys key [key ...] LEFT|RIGHT [COUNT count], which
// begin at argument at, or writes the error. For sorted sets the ends are MIN and MAX.
func manyPopArgs(c *Request, at int, kind keyspace.Kind) (p manyPop, ok bool) {
	numKeys, ok := c.PositiveArg(at, call.ErrNumKeys)
	if !ok {
		return p, false
	}
	if numKeys > int64(len(c.Args)-at-2) {
		c.Error(call.ErrSyntax)
		return p, false
	}
	where := at + 1 + int(numKeys)
	p.keys, p.count = c.Args[at+1:where], 1
	if kind == keyspace.KindZSet {
		p.last, ok = call.IsWord(c.Args[where], "MAX"), call.IsWord(c.Args[where], "MIN")
	} else {
		p.last, ok = call.IsWord(c.Args[where], "RIGHT"), call.IsWord(c.Args[where], "LEFT")
	}
	if !p.last && !ok {
		c.Error(call.ErrSyntax)
		return p, false
	}
	next := where + 1
	if next+1 < len(c.Args) && call.IsWord(c.Args[next], "COUNT") {
		if p.count, ok = c.PositiveArg(next+1, call.ErrCount); !ok {
			return p, false
		}
		next += 2
	}
	if next < len(c.Args) {
		c.Error(call.ErrSyntax)
		return p, false
	}
	return p, true
}

// manyTake takes and replies what there is at a key, or an error. False: there is nothing.
type manyTake func(c *WriteCall, key []byte, p manyPop) bool

// first takes from the first key that has something. False: none has.
func (p manyPop) first(c *WriteCall, take manyTake) bool {
	for _, key := range p.keys {
		if take(c, key, p) {
			return true
		}
	}
	return false
}

// popFirst is LMPOP and ZMPOP.
func popFirst(c *WriteCall, kind keyspace.Kind, take manyTake) {
	if p, ok := manyPopArgs(&c.Request, 1, kind); ok && !p.first(c, take) {
		c.NullArray()
	}
}

// manyPopWait is what BLMPOP and BZMPOP wait for.
func manyPopWait(c *ReadCall, kind keyspace.Kind) (Wait, bool) {
	p, ok := manyPopArgs(&c.Request, 2, kind)
	if !ok {
		return Wait{}, false
	}
	timeout, ok := c.TimeoutArg(1)
	return Wait{Kind: kind, Keys: p.keys, Timeout: timeout, Only: manyPopOnly, One: p.count == 1}, ok
}

// manyPopOnly leaves one key of BLMPOP or BZMPOP.
func manyPopOnly(args [][]byte, key []byte) [][]byte {
	n, _ := keyspace.ParseInt(args[2]) // parsed before
	return append([][]byte{args[0], args[1], []byte("1"), key}, args[3+n:]...)
}

// popFirstOrWait is BLMPOP and BZMPOP.
func popFirstOrWait(c *WriteCall, kind keyspace.Kind, take manyTake) {
	w, ok := manyPopWait(&c.ReadCall, kind)
	if !ok {
		return
	}
	if p, _ := manyPopArgs(&c.Request, 2, kind); !p.first(c, take) && !c.Block(w) {
		c.NullArray()
	}
}

// popWait is what BLPOP and its like wait for.
func popWait(c *ReadCall, kind keyspace.Kind) (Wait, bool) {
	last := len(c.Args) - 1
	timeout, ok := c.TimeoutArg(last)
	return Wait{Kind: kind, Keys: c.Args[1:last], Timeout: timeout, Only: popOnly, One: true}, ok
}

func popOnly(args [][]byte, key []byte) [][]byte { return [][]byte{args[0], key, args[len(args)-1]} }

// popOneOrWait is BLPOP and its like. take does what manyTake says.
func popOneOrWait(c *WriteCall, kind keyspace.Kind, take func(key []byte) bool) {
	w, ok := popWait(&c.ReadCall, kind)
	if !ok {
		return
	}
	for _, key := range w.Keys {
		if take(key) {
			return
		}
	}
	if !c.Block(w) {
		c.NullArray()
	}
}
