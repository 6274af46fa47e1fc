package stringcmd

import (
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/expiry"
	"github.com/quorate/quorate/fsm/keyspace"
)

// setOptions are the options of SET.
type setOptions struct {
	expiry.Options
	get  bool
	when condition
}

// parseSetOptions parses the options of SET, and returns false on a syntax error. A condition on
// the value cannot be repeated, or combined with NX or XX.
func parseSetOptions(args [][]byte) (o setOptions, ok bool) {
	for i := 3; i < len(args); {
		switch n := o.Take(args, i, expiry.SetForm); {
		case n > 0:
			i += n
		case call.IsWord(args[i], "GET"):
			o.get = true
			i++
		case !o.when.isSet() && i+1 < len(args) && o.when.take(args[i], args[i+1]):
			i += 2
		default:
			return o, false
		}
	}
	return o, !o.when.isSet() || !o.NX && !o.XX
}

// set implements SET. Reply: OK, or null if a condition was not met. With GET, the reply is the old
// string or null, whether or not the key was set.
//
// Source: Redis 7.0 docs for SET, and 8.4 for conditions on the value.
func set(c *call.WriteCall) {
	if len(c.Args) == 3 { // Fast path for SET without options.
		c.PutString(c.Args[1], c.Args[2], false)
		c.Changed('$', "set", c.Args[1])
		c.OK()
		return
	}
	o, ok := parseSetOptions(c.Args)
	if !ok {
		c.Error(call.ErrSyntax)
		return
	}
	if !o.when.valid(c, c.Args[1]) {
		c.Error(errDigest)
		return
	}
	setString(c, c.Args[1], c.Args[2], &o, "set")
}

// setex implements SETEX key seconds value.
func setex(c *call.WriteCall) {
	setString(c, c.Args[1], c.Args[3], &setOptions{Options: expiry.Options{Number: c.Args[2], Seconds: true, Relative: true}}, "setex")
}

// psetex implements PSETEX key milliseconds value.
func psetex(c *call.WriteCall) {
	setString(c, c.Args[1], c.Args[3], &setOptions{Options: expiry.Options{Number: c.Args[2], Relative: true}}, "psetex")
}

// setString implements SET, SETEX and PSETEX after their options have been parsed.
func setString(c *call.WriteCall, key, value []byte, o *setOptions, name string) {
	at := int64(0)
	if o.Number != nil {
		var errText string
		if at, errText = o.At(c.Now(), name); errText != "" {
			c.Error(errText)
			return
		}
	}
	if o.get {
		e, ok := c.Take(key, keyspace.KindString)
		if !ok {
			return
		}
		replyString(&c.Request, e)
	}
	if (o.NX || o.XX) && (c.Modify(key) != nil) != o.XX {
		if !o.get {
			c.Null()
		}
		return
	}
	if o.when.isSet() {
		if met, ok := o.when.met(c, key); !ok {
			return
		} else if !met {
			if !o.get {
				c.Null()
			}
			return
		}
	}
	assign(c, key, value, o.KeepTTL, at)
	propagateSet(c, key, value, o, at)
	if !o.get {
		c.OK()
	}
}

// assign sets key to a string, with an expiry unless at is 0.
func assign(c *call.WriteCall, key, value []byte, keepTTL bool, at int64) {
	c.PutString(key, value, keepTTL || at != 0) // A new expiry replaces the old one below.
	c.Changed('$', "set", key)
	if at != 0 {
		c.ExpireAt(key, at)
		c.Notify('g', "expire", key)
	}
}

// propagateSet propagates a successful SET, without GET or conditions on the value.
func propagateSet(c *call.WriteCall, key, value []byte, o *setOptions, at int64) {
	switch {
	case !c.Propagating():
	case at != 0 || o.when.isSet():
		propagateString(c, key, value, o.KeepTTL, at)
	case o.get: // Only SET itself has this option.
		args := make([][]byte, 0, len(c.Args))
		for i, a := range c.Args {
			if i < 3 || !call.IsWord(a, "GET") {
				args = append(args, a)
			}
		}
		c.Propagate(args...)
	}
}

// propagateString propagates a SET that sets, keeps or removes the key's expiry.
func propagateString(c *call.WriteCall, key, value []byte, keepTTL bool, at int64) {
	switch {
	case !c.Propagating():
	case at != 0:
		c.Propagate(wordSet, key, value, wordPXAT, strconv.AppendInt(nil, at, 10))
	case keepTTL:
		c.Propagate(wordSet, key, value, []byte("KEEPTTL"))
	default:
		c.Propagate(wordSet, key, value)
	}
}

// wordSet and wordPXAT can be shared by logged commands, because arguments are never modified.
var wordSet, wordPXAT = []byte("SET"), []byte("PXAT")

// logSet makes the expiry of a SET absolute.
func logSet(args [][]byte, now int64) [][]byte {
	if len(args) == 3 {
		return args
	}
	o, ok := parseSetOptions(args)
	if !ok || o.Number == nil || !o.Relative {
		return args
	}
	at, errText := o.At(now, "set")
	if errText != "" {
		return args
	}
	out := append(make([][]byte, 0, 8), args[:3]...)
	if o.when.isSet() {
		out = append(out, o.when.word, o.when.want)
	}
	if o.NX {
		out = append(out, []byte("NX"))
	}
	if o.XX {
		out = append(out, []byte("XX"))
	}
	if o.get {
		out = append(out, []byte("GET"))
	}
	return append(out, wordPXAT, strconv.AppendInt(nil, at, 10))
}

// logSetex turns SETEX and PSETEX into SET with an absolute expiry.
func logSetex(args [][]byte, now int64) [][]byte {
	o := expiry.Options{Number: args[2], Seconds: call.IsWord(args[0], "SETEX"), Relative: true}
	at, errText := o.At(now, "setex")
	if errText != "" {
		return args
	}
	return [][]byte{wordSet, args[1], args[3], wordPXAT, strconv.AppendInt(nil, at, 10)}
}

// getex implements GETEX key [EX seconds | PX milliseconds | EXAT unix-time-seconds | PXAT
// unix-time-milliseconds | PERSIST].
//
// Source: Redis 7.0 docs for GETEX. Reply: the string, or null if the key is missing. An absolute
// expiry in the past deletes the key.
func getex(c *call.WriteCall) {
	key := c.Args[1]
	o, ok := expiry.Parse(c.Args[2:], expiry.GetForm)
	if !ok {
		c.Error(call.ErrSyntax)
		return
	}
	e, ok := c.Take(key, keyspace.KindString)
	if !ok {
		return
	}
	if e == nil {
		c.Null()
		return
	}
	at := int64(0)
	if o.Number != nil {
		var errText string
		if at, errText = o.At(c.Now(), "getex"); errText != "" {
			c.Error(errText)
			return
		}
	}
	replyString(&c.Request, e)
	switch {
	case at != 0:
		expiry.SetOrDelete(c, key, at, nil)
	case o.Persist && c.Persist(key):
		c.Changed('g', "persist", key)
		c.Propagate(wordPersist, key)
	}
}

// logGetex makes the expiry of a GETEX absolute.
func logGetex(args [][]byte, now int64) [][]byte {
	o, ok := expiry.Parse(args[2:], expiry.GetForm)
	if !ok || o.Number == nil || !o.Relative {
		return args
	}
	at, errText := o.At(now, "getex")
	if errText != "" {
		return args
	}
	return [][]byte{args[0], args[1], wordPXAT, strconv.AppendInt(nil, at, 10)}
}

// setOverwrites reports whether SET is certain to replace its key. With options, it may fail.
func setOverwrites(args [][]byte) bool { return len(args) == 3 }
