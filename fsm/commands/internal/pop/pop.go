package pop

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Lists and sorted sets have the same commands that take something from the first of several keys that has anything: LMPOP and ZMPOP, and
// those that wait until there is something, such as BLPOP and BZPOPMIN. What they share is here.

// Args are the arguments of LMPOP, BLMPOP, ZMPOP and BZMPOP.
type Args struct {
	keys  [][]byte
	Last  bool // RIGHT or MAX, not LEFT or MIN
	Count int64
}

// parseArgs parses numkeys key [key ...] LEFT|RIGHT [COUNT count], which
// begin at argument at, or writes the error. For sorted sets the ends are MIN and MAX.
func parseArgs(c *call.Request, at int, kind keyspace.Kind) (p Args, ok bool) {
	numKeys, ok := c.PositiveArg(at, call.ErrNumKeys)
	if !ok {
		return p, false
	}
	if numKeys > int64(len(c.Args)-at-2) {
		c.Error(call.ErrSyntax)
		return p, false
	}
	where := at + 1 + int(numKeys)
	p.keys, p.Count = c.Args[at+1:where], 1
	if kind == keyspace.KindZSet {
		p.Last, ok = call.IsWord(c.Args[where], "MAX"), call.IsWord(c.Args[where], "MIN")
	} else {
		p.Last, ok = call.IsWord(c.Args[where], "RIGHT"), call.IsWord(c.Args[where], "LEFT")
	}
	if !p.Last && !ok {
		c.Error(call.ErrSyntax)
		return p, false
	}
	next := where + 1
	if next+1 < len(c.Args) && call.IsWord(c.Args[next], "COUNT") {
		if p.Count, ok = c.PositiveArg(next+1, call.ErrCount); !ok {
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

// TakeFunc takes and replies what there is at a key, or an error. False: there is nothing.
type TakeFunc func(c *call.WriteCall, key []byte, p Args) bool

// first takes from the first key that has something. False: none has.
func (p Args) first(c *call.WriteCall, take TakeFunc) bool {
	for _, key := range p.keys {
		if take(c, key, p) {
			return true
		}
	}
	return false
}

// First is LMPOP and ZMPOP.
func First(c *call.WriteCall, kind keyspace.Kind, take TakeFunc) {
	if p, ok := parseArgs(&c.Request, 1, kind); ok && !p.first(c, take) {
		c.NullArray()
	}
}

// ManyWait is what BLMPOP and BZMPOP wait for.
func ManyWait(c *call.ReadCall, kind keyspace.Kind) (call.Wait, bool) {
	p, ok := parseArgs(&c.Request, 2, kind)
	if !ok {
		return call.Wait{}, false
	}
	timeout, ok := c.TimeoutArg(1)
	return call.Wait{Kind: kind, Keys: p.keys, Timeout: timeout, Only: multiPopOnly, One: p.Count == 1}, ok
}

// multiPopOnly leaves one key of BLMPOP or BZMPOP.
func multiPopOnly(args [][]byte, key []byte) [][]byte {
	n, _ := keyspace.ParseInt(args[2]) // parsed before
	return append([][]byte{args[0], args[1], []byte("1"), key}, args[3+n:]...)
}

// FirstOrBlock is BLMPOP and BZMPOP.
func FirstOrBlock(c *call.WriteCall, kind keyspace.Kind, take TakeFunc) {
	w, ok := ManyWait(&c.ReadCall, kind)
	if !ok {
		return
	}
	if p, _ := parseArgs(&c.Request, 2, kind); !p.first(c, take) && !c.Block(w) {
		c.NullArray()
	}
}

// OneWait is what BLPOP and its like wait for.
func OneWait(c *call.ReadCall, kind keyspace.Kind) (call.Wait, bool) {
	last := len(c.Args) - 1
	timeout, ok := c.TimeoutArg(last)
	return call.Wait{Kind: kind, Keys: c.Args[1:last], Timeout: timeout, Only: popOnly, One: true}, ok
}

func popOnly(args [][]byte, key []byte) [][]byte { return [][]byte{args[0], key, args[len(args)-1]} }

// OneOrBlock is BLPOP and its like. take does what manyTake says.
func OneOrBlock(c *call.WriteCall, kind keyspace.Kind, take func(key []byte) bool) {
	w, ok := OneWait(&c.ReadCall, kind)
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

// KeysBeforeTimeout are the keys of commands whose last argument is a timeout.
var KeysBeforeTimeout = []command.KeySpec{{Flags: command.KeyRW | command.KeyAccess | command.KeyDelete, Pos: 1, Last: -2, Step: 1}}
