package stdlib

import (
	"math"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/luavm/number"
)

// This file implements cjson.encode, which converts a script's Lua value to JSON text, following
// the Lua CJSON library in Redis. A table becomes an array or an object depending on its keys, and
// an empty one becomes {}. Errorf raises a Lua error and does not return. Spend charges the
// script's budget of steps.

type jsonEncoder struct {
	*jsonConfig
	state *luavm.State
	out   luavm.Buffer
}

func (c *jsonConfig) encode(s *luavm.State) int {
	if s.Top() != 1 {
		s.ArgError(1, "expected 1 argument")
	}
	e := jsonEncoder{jsonConfig: c, state: s, out: s.NewBuffer()}
	e.value(s.Arg(1), 0, 1)
	return s.Return(e.out.Finish())
}

// value encodes v. slots is the number of values that Redis would have on its stack, which limits
// the depth if the setting is very large.
func (e *jsonEncoder) value(v luavm.Value, depth, slots int) {
	e.state.Spend(1)
	switch v.Kind() {
	case luavm.KindString:
		e.text(v.Str())
	case luavm.KindNumber:
		e.number(v.Float())
	case luavm.KindBool:
		if v.Truthy() {
			e.out.Add("true")
		} else {
			e.out.Add("false")
		}
	case luavm.KindTable:
		if depth++; depth > e.encodeDepth || slots+3 > luavm.MaxNativeValues {
			e.state.Errorf("Cannot serialise, excessive nesting (%d)", depth)
		}
		if n := e.arrayLength(v.Table()); n > 0 {
			e.array(v.Table(), n, depth, slots+1)
		} else {
			e.object(v.Table(), depth, slots+2)
		}
	case luavm.KindNil, luavm.KindUserdata:
		e.out.Add("null")
	default:
		e.state.Errorf("Cannot serialise %s: type not supported", v.Kind())
	}
}

// arrayLength returns the length of a table whose keys are all positive integers, and otherwise
// zero. Keys beyond 32 bits overflow as they do in Redis.
func (e *jsonEncoder) arrayLength(t *luavm.Table) int {
	var length, items int32
	var c luavm.Cursor
	for key, _ := t.Next(&c); !key.IsNil(); key, _ = t.Next(&c) {
		e.state.Spend(1)
		f := key.Float()
		if !key.IsNumber() || f < 1 || f != math.Floor(f) {
			return 0
		}
		if items++; f > float64(length) {
			length = number.Int32(f)
		}
	}
	if e.sparseRatio > 0 && length > items*int32(e.sparseRatio) && length > int32(e.sparseSafe) {
		if e.sparseConvert == off {
			e.state.Errorf("Cannot serialise table: excessively sparse array")
		}
		return 0
	}
	return int(length)
}

func (e *jsonEncoder) array(t *luavm.Table, n, depth, slots int) {
	e.out.AddByte('[')
	for i := 1; i <= n; i++ {
		if i > 1 {
			e.out.AddByte(',')
		}
		e.value(t.GetInt(i), depth, slots)
	}
	e.out.AddByte(']')
}

func (e *jsonEncoder) object(t *luavm.Table, depth, slots int) {
	e.out.AddByte('{')
	var c luavm.Cursor
	for first := true; ; first = false {
		key, value := t.Next(&c)
		if key.IsNil() {
			break
		}
		if !first {
			e.out.AddByte(',')
		}
		switch key.Kind() {
		case luavm.KindString:
			e.text(key.Str())
		case luavm.KindNumber:
			e.out.AddByte('"')
			e.number(key.Float())
			e.out.AddByte('"')
		default:
			e.state.Errorf("Cannot serialise %s: table key must be a number or string", key.Kind())
		}
		e.out.AddByte(':')
		e.value(value, depth, slots)
	}
	e.out.AddByte('}')
}

func (e *jsonEncoder) number(f float64) {
	switch finite := !math.IsNaN(f) && !math.IsInf(f, 0); {
	case !finite && e.encodeInvalid == off:
		e.state.Errorf("Cannot serialise number: must not be NaN or Inf")
	case !finite && e.encodeInvalid == asNull:
		e.out.Add("null")
	case math.IsNaN(f):
		e.out.Add("nan")
	default:
		e.out.AddNumber(f, e.precision)
	}
}

// jsonEscapes has, for each byte that must be escaped, the letter that follows the backslash.
var jsonEscapes = func() (escapes [256]byte) {
	for c := range byte(' ') {
		escapes[c] = 'u'
	}
	escapes[127] = 'u'
	for i, c := range []byte(escapedBytes) {
		escapes[c] = escapeLetters[i]
	}
	return escapes
}()

// The bytes that have a short escape, and their letters.
const (
	escapedBytes  = "\"\\/\b\f\n\r\t"
	escapeLetters = `"\/bfnrt`
)

func (e *jsonEncoder) text(text string) {
	const hex = "0123456789abcdef"
	e.state.SpendBytes(len(text))
	e.out.AddByte('"')
	start := 0
	for i, c := range []byte(text) {
		letter := jsonEscapes[c]
		if letter == 0 {
			continue
		}
		e.out.Add(text[start:i])
		if e.out.AddBytes('\\', letter); letter == 'u' {
			e.out.AddBytes('0', '0', hex[c>>4], hex[c&15])
		}
		start = i + 1
	}
	e.out.Add(text[start:])
	e.out.AddByte('"')
}
