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

// Condition holds the options NX, XX, GT and LT, which test the current expiry of a key or field.
type Condition struct{ nx, xx, gt, lt bool }

// ParseCondition parses the options that follow the key and the time, or returns an error reply.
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

// Allows reports whether the expiry may change from old to at. If old is zero, there is no expiry,
// which counts as infinitely late.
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

// Time converts arg, which is relative to base, to Unix milliseconds. If arg is invalid, it returns
// the error reply for the named command.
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

// SetOrDelete sets the expiry of an existing key, or deletes the key if that time has passed. It
// announces and propagates the change. options are appended to the propagated PEXPIREAT.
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

// Mutations records that a command has changed the expiry of its key, so that an active-active
// database does not treat it as a replacement of the value. It implements call.Command.Mutations.
func Mutations(e call.Effect, args [][]byte) {
	e.Record(args[1], converge.Time())
}

var wordDel = []byte("DEL")
