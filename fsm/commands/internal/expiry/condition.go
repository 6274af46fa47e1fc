package expiry

import (
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
)

const (
	errExpireNX   = "ERR NX and XX, GT or LT options at the same time are not compatible"
	errExpireGTLT = "ERR GT and LT options at the same time are not compatible"
)

// Condition are conditions on the expiry that a key has already.
type Condition struct{ nx, xx, gt, lt bool }

// ParseCondition reads the options behind key and time, or returns the
// text of the error.
func ParseCondition(args [][]byte) (o Condition, errText string) {
	for _, a := range args[3:] {
		switch {
		case call.IsWord(a, "NX"):
			o.nx = true
		case call.IsWord(a, "XX"):
			o.xx = true
		case call.IsWord(a, "GT"):
			o.gt = true
		case call.IsWord(a, "LT"):
			o.lt = true
		default:
			return o, call.ErrFormat("ERR Unsupported option " + call.CString(a))
		}
	}
	if o.nx && (o.xx || o.gt || o.lt) {
		return o, errExpireNX
	}
	if o.gt && o.lt {
		return o, errExpireGTLT
	}
	return o, ""
}

// Allows reports whether a key whose expiry is old (0: none, which counts as
// later than any) may get the expiry at.
func (o Condition) Allows(old, at int64) bool {
	switch {
	case o.nx && old != 0, o.xx && old == 0:
		return false
	case o.gt && (old == 0 || at <= old):
		return false
	case o.lt && old != 0 && at >= old:
		return false
	}
	return true
}

// Time returns the Unix time in milliseconds that arg means, counted from
// base, or the text of the error that the command of this name replies.
func Time(arg []byte, seconds bool, base int64, name string) (at int64, errText string) {
	n, ok := keyspace.ParseInt(arg)
	if !ok {
		return 0, call.ErrNotInteger
	}
	if seconds {
		if n > math.MaxInt64/1000 || n < math.MinInt64/1000 {
			return 0, call.ErrExpireTime(name)
		}
		n *= 1000
	}
	if n > math.MaxInt64-base {
		return 0, call.ErrExpireTime(name)
	}
	return n + base, ""
}

// SetOrDelete sets the expiry of a key that exists, or deletes it if the
// expiry is past. The options are those of an EXPIRE.
func SetOrDelete(c *call.WriteCall, key []byte, at int64, options [][]byte) {
	if c.Passed(at) {
		c.Remove(key)
		c.Changed('g', "del", key)
		c.Propagate(wordDel, key)
		return
	}
	c.ExpireAt(key, at)
	c.Changed('g', "expire", key)
	if c.Propagating() {
		c.Propagate(append([][]byte{[]byte("PEXPIREAT"), key, strconv.AppendInt(nil, at, 10)}, options...)...)
	}
}

// Mutations records that a command has changed the expiry of its key.
func Mutations(e call.Effect, args [][]byte) {
	e.Record(args[1], converge.Time())
}

var wordDel = []byte("DEL")
