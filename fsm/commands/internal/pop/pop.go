package pop

import (
	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Args are the arguments of LMPOP, BLMPOP, ZMPOP and BZMPOP.
type Args struct {
	keys  [][]byte
	Last  bool // RIGHT or MAX, not LEFT or MIN
	Count int64
}

// parseArgs parses numkeys key [key ...] LEFT|RIGHT [COUNT count] starting at c.Args[at], or writes
// the error. Sorted sets use MIN and MAX instead of LEFT and RIGHT.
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

// TakeFunc pops elements from a key and writes the reply, which may be an error. If the key is
// missing, it writes nothing and returns false.
type TakeFunc func(c *call.WriteCall, key []byte, p Args) bool

// first pops from the first existing key. It returns false if all keys are missing.
func (p Args) first(c *call.WriteCall, take TakeFunc) bool {
	for _, key := range p.keys {
		if take(c, key, p) {
			return true
		}
	}
	return false
}

// First implements LMPOP and ZMPOP.
func First(c *call.WriteCall, kind keyspace.Kind, take TakeFunc) {
	if p, ok := parseArgs(&c.Request, 1, kind); ok && !p.first(c, take) {
		c.NullArray()
	}
}

// ManyWait returns what BLMPOP or BZMPOP waits for, or writes the error.
func ManyWait(c *call.ReadCall, kind keyspace.Kind) (call.Wait, bool) {
	p, ok := parseArgs(&c.Request, 2, kind)
	if !ok {
		return call.Wait{}, false
	}
	timeout, ok := c.TimeoutArg(1)
	return call.Wait{Kind: kind, Keys: p.keys, Timeout: timeout, Only: multiPopOnly, One: p.Count == 1}, ok
}

// multiPopOnly returns the arguments of BLMPOP or BZMPOP with key as the only key.
func multiPopOnly(args [][]byte, key []byte) [][]byte {
	n, _ := keyspace.ParseInt(args[2]) // parseArgs has validated it.
	return append([][]byte{args[0], args[1], []byte("1"), key}, args[3+n:]...)
}

// FirstOrBlock implements BLMPOP and BZMPOP.
func FirstOrBlock(c *call.WriteCall, kind keyspace.Kind, take TakeFunc) {
	w, ok := ManyWait(&c.ReadCall, kind)
	if !ok {
		return
	}
	if p, _ := parseArgs(&c.Request, 2, kind); !p.first(c, take) && !c.Block(w) {
		c.NullArray()
	}
}

// OneWait returns what BLPOP, BRPOP, BZPOPMIN or BZPOPMAX waits for, or writes the error.
func OneWait(c *call.ReadCall, kind keyspace.Kind) (call.Wait, bool) {
	last := len(c.Args) - 1
	timeout, ok := c.TimeoutArg(last)
	return call.Wait{Kind: kind, Keys: c.Args[1:last], Timeout: timeout, Only: popOnly, One: true}, ok
}

func popOnly(args [][]byte, key []byte) [][]byte { return [][]byte{args[0], key, args[len(args)-1]} }

// OneOrBlock implements BLPOP, BRPOP, BZPOPMIN and BZPOPMAX. take behaves like a TakeFunc.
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
