package stringcmd

import (
	"math"
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/commands/internal/expiry"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
)

// increxOptions are the options of INCREX. Of expiry.Options, it uses all but KEEPTTL.
type increxOptions struct {
	expiry.Options
	enx, saturate bool

	by           []byte // Nil means 1.
	float        bool   // BYFLOAT
	lower, upper []byte // Nil means the limit of the number type.
}

// parseIncrexOptions returns false on a syntax error.
func parseIncrexOptions(args [][]byte) (o increxOptions, ok bool) {
	for i := 2; i < len(args); i++ {
		a, more := args[i], i+1 < len(args)
		switch {
		case call.IsWord(a, "NX") && !o.XX:
			o.NX = true
		case call.IsWord(a, "XX") && !o.NX:
			o.XX = true
		case call.IsWord(a, "PERSIST") && o.Word == "" && !o.enx:
			o.Persist = true
		case call.IsWord(a, "ENX") && !o.Persist:
			o.enx = true
		case call.IsWord(a, "SATURATE"):
			o.saturate = true
		case more && o.by == nil && (call.IsWord(a, "BYINT") || call.IsWord(a, "BYFLOAT")):
			i++
			o.by, o.float = args[i], call.IsWord(a, "BYFLOAT")
		case more && call.IsWord(a, "LBOUND"):
			i++
			o.lower = args[i]
		case more && call.IsWord(a, "UBOUND"):
			i++
			o.upper = args[i]
		case o.TakeExpiry(args, i):
			i++
		default:
			return o, false
		}
	}
	return o, true
}

// increx implements INCREX. Reply: the value and the applied increment. If a bound or condition
// prevents the change, the increment is 0 and the expiry is unchanged.
//
// Source: Redis 8.8 and Valkey 9.2 docs for INCREX.
func increx(c *call.WriteCall) {
	o, ok := parseIncrexOptions(c.Args)
	switch {
	case !ok:
		c.Error(call.ErrSyntax)
		return
	case o.enx && o.Number == nil:
		c.Error(errENX)
		return
	}
	at := int64(0)
	if o.Number != nil {
		var errText string
		if at, errText = o.At(c.Now(), "increx"); errText != "" {
			c.Error(errText)
			return
		}
	}
	if o.float {
		o.addFloat(c, at)
	} else {
		o.addInt(c, at)
	}
}

// addInt is INCREX for integers.
func (o *increxOptions) addInt(c *call.WriteCall, at int64) {
	by, lower, upper := int64(1), int64(math.MinInt64), int64(math.MaxInt64)
	for _, arg := range []struct {
		text []byte
		n    *int64
		name string
	}{{o.by, &by, "Increment"}, {o.lower, &lower, "LBOUND"}, {o.upper, &upper, "UBOUND"}} {
		if arg.text == nil {
			continue
		}
		var ok bool
		if *arg.n, ok = keyspace.ParseInt(arg.text); !ok {
			c.Error("ERR " + arg.name + " is not an integer or out of range")
			return
		}
	}
	if lower > upper {
		c.Error(errBounds)
		return
	}
	e, ok := c.ModifyKind(c.Args[1], keyspace.KindString)
	if !ok {
		return
	}
	old := int64(0)
	if e != nil {
		if old, ok = stringInt(e); !ok {
			c.Error(call.ErrNotInteger)
			return
		}
	}
	sum, overflow := old+by, by > 0 && old > math.MaxInt64-by || by < 0 && old < math.MinInt64-by
	switch {
	case overflow && by > 0:
		sum = math.MaxInt64
	case overflow:
		sum = math.MinInt64
	}
	inside := min(max(sum, lower), upper)
	if !o.Allows(e) || (overflow || inside != sum) && !o.saturate {
		c.Array(2)
		c.Int(old)
		c.Int(0)
		return
	}
	applied := inside - old
	if (inside < old) != (applied < 0) {
		c.Error(errAppliedOverflow)
		return
	}
	o.store(c, e, keyspace.NewInt(inside), "incrby", at)
	c.Array(2)
	c.Int(inside)
	c.Int(applied)
}

// addFloat is INCREX with BYFLOAT. It computes as INCRBYFLOAT does.
func (o *increxOptions) addFloat(c *call.WriteCall, at int64) {
	var by keyspace.Extended
	lower, upper := keyspace.MaxExtended(true), keyspace.MaxExtended(false)
	for _, arg := range []struct {
		text []byte
		x    *keyspace.Extended
		name string
	}{{o.by, &by, "Increment"}, {o.lower, &lower, "LBOUND"}, {o.upper, &upper, "UBOUND"}} {
		if arg.text == nil {
			continue
		}
		var ok bool
		if *arg.x, ok = keyspace.ParseExtended(arg.text); !ok {
			c.Error("ERR " + arg.name + " is not a valid float")
			return
		}
	}
	switch {
	case by.IsInf():
		c.Error(errInfiniteBy)
		return
	case lower.Cmp(&upper) > 0:
		c.Error(errBounds)
		return
	}
	e, ok := c.ModifyKind(c.Args[1], keyspace.KindString)
	if !ok {
		return
	}
	var old keyspace.Extended
	if e != nil {
		if old, ok = stringFloat(e); !ok {
			c.Error(call.ErrNotFloat)
			return
		}
		if old.IsInf() {
			c.Error(errInfiniteValue)
			return
		}
	}
	sum, fits := old.Add(&by) // A sum that overflows is outside all finite bounds.
	within := fits
	switch {
	case sum.Cmp(&lower) < 0:
		sum, within = lower, false
	case sum.Cmp(&upper) > 0:
		sum, within = upper, false
	}
	var buf [64]byte
	if !o.Allows(e) || !within && !o.saturate {
		c.Array(2)
		c.Double(old.Append(buf[:0]))
		c.Double([]byte("0"))
		return
	}
	applied, ok := sum.Sub(&old)
	if !ok {
		c.Error(errAppliedInfinite)
		return
	}
	text := sum.Append(nil)
	o.store(c, e, keyspace.NewText(text), "incrbyfloat", at)
	c.Array(2)
	c.Double(text)
	c.Double(applied.Append(buf[:0]))
}

// store sets the key's value, and its expiry unless at is 0. An expiry in the past deletes the key.
func (o *increxOptions) store(c *call.WriteCall, e *keyspace.Entry, v keyspace.Value, event string, at int64) {
	key := c.Args[1]
	if o.enx && e != nil && e.ExpireAt() != 0 {
		at = 0
	}
	if at != 0 && c.Passed(at) {
		c.PropagateNothing()
		if c.Remove(key) {
			c.Changed('g', "del", key)
			c.Propagate(wordDel, key)
		}
		return
	}
	if c.RecordsMutations() {
		if recordIncrement(c, e); at != 0 || o.Persist && e != nil && e.ExpireAt() != 0 {
			c.Record(key, converge.Time())
		}
	}
	if e == nil {
		e = c.Put(key, v)
	} else {
		e.SetValue(v)
	}
	var text []byte
	if c.Propagating() {
		text = append(text, e.Str(nil)...) // Copy it, because the calls below may move the entry.
	}
	c.Changed('$', event, key)
	switch {
	case at != 0:
		c.ExpireAt(key, at)
		c.Notify('g', "expire", key)
	case o.Persist && c.Persist(key):
		c.Notify('g', "persist", key)
	}
	propagateString(c, key, text, !o.Persist, at)
}

// logIncrex makes the expiry of an INCREX absolute.
func logIncrex(args [][]byte, now int64) [][]byte {
	o, ok := parseIncrexOptions(args)
	if !ok || o.Number == nil || !o.Relative {
		return args
	}
	at, errText := o.At(now, "increx")
	if errText != "" {
		return args
	}
	out := append(make([][]byte, 0, len(args)+2), args[:2]...)
	for _, word := range []struct {
		set  bool
		name string
	}{{o.NX, "NX"}, {o.XX, "XX"}, {o.enx, "ENX"}, {o.saturate, "SATURATE"}} {
		if word.set {
			out = append(out, []byte(word.name))
		}
	}
	by := "BYINT"
	if o.float {
		by = "BYFLOAT"
	}
	for _, option := range []struct {
		name string
		arg  []byte
	}{{by, o.by}, {"LBOUND", o.lower}, {"UBOUND", o.upper}} {
		if option.arg != nil {
			out = append(out, []byte(option.name), option.arg)
		}
	}
	return append(out, wordPXAT, strconv.AppendInt(nil, at, 10))
}
