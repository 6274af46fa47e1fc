package stdlib

import (
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/luavm/number"
)

// This file implements cjson.decode, which converts JSON text to Lua values for scripts. It accepts
// the same input as the Lua CJSON library in Redis, including nonstandard numbers, and has the same
// error messages. Errorf raises a Lua error and does not return. Spend charges the script's budget
// of steps.

// jsonDecoder reads one JSON text. A zero byte ends the text.
type jsonDecoder struct {
	*jsonConfig
	state *luavm.State
	text  string
	pos   int
}

func (c *jsonConfig) decode(s *luavm.State) int {
	if s.Top() != 1 {
		s.ArgError(1, "expected 1 argument")
	}
	d := jsonDecoder{jsonConfig: c, state: s, text: s.CheckString(1)}
	if len(d.text) >= 2 && (d.text[0] == 0 || d.text[1] == 0) {
		s.Errorf("JSON parser does not support UTF-16 or UTF-32")
	}
	s.SpendBytes(len(d.text))
	v := d.value(0, 1)
	if d.peek() != 0 {
		d.unexpected("the end")
	}
	return s.Return(v)
}

// peek skips white space and returns the first byte of the next token.
func (d *jsonDecoder) peek() byte {
	for ; ; d.pos++ {
		if c := byteAt(d.text, d.pos); c > ' ' || c != ' ' && c != '\t' && c != '\n' && c != '\r' {
			return c
		}
	}
}

func (d *jsonDecoder) accept(c byte) bool {
	if d.peek() != c {
		return false
	}
	d.pos++
	return true
}

func (d *jsonDecoder) fail(expected, found string, at int) {
	d.state.Errorf("Expected %s but found %s at character %d", expected, found, at+1)
}

// unexpected raises an error that names the next token as Lua CJSON does.
func (d *jsonDecoder) unexpected(expected string) {
	c, start := d.peek(), d.pos
	if i := strings.IndexByte("{}[]:,\x00", c); i >= 0 {
		names := [...]string{"T_OBJ_BEGIN", "T_OBJ_END", "T_ARR_BEGIN", "T_ARR_END", "T_COLON", "T_COMMA", "T_END"}
		d.fail(expected, names[i], start)
	}
	names := [...]string{
		luavm.KindBool: "T_BOOLEAN", luavm.KindNumber: "T_NUMBER", luavm.KindString: "T_STRING",
		luavm.KindUserdata: "T_NULL",
	}
	d.fail(expected, names[d.scalar(expected).Kind()], start)
}

// value decodes a value. slots is the number of values that Redis would have on its stack, which
// limits the depth if the setting is very large.
func (d *jsonDecoder) value(depth, slots int) luavm.Value {
	d.state.Spend(2)
	switch d.peek() {
	case '{':
		d.descend(depth+1, slots+3)
		return d.object(depth+1, slots+2).Value()
	case '[':
		d.descend(depth+1, slots+2)
		return d.array(depth+1, slots+1).Value()
	case '}', ']', ':', ',', 0:
		d.unexpected("value")
	}
	return d.scalar("value")
}

func (d *jsonDecoder) descend(depth, slots int) {
	if d.pos++; depth > d.decodeDepth || slots > luavm.MaxNativeValues {
		d.state.Errorf("Found too many nested data structures (%d) at character %d", depth, d.pos)
	}
}

func (d *jsonDecoder) object(depth, slots int) *luavm.Table {
	t := d.state.NewTable(0, 0)
	if d.accept('}') {
		return t
	}
	for more := true; more; more = d.accept(',') {
		if d.peek() != '"' {
			d.unexpected("object key string")
		}
		key := d.quoted("object key string")
		if !d.accept(':') {
			d.unexpected("colon")
		}
		t.Set(key, d.value(depth, slots))
	}
	if !d.accept('}') {
		d.unexpected("comma or object end")
	}
	return t
}

func (d *jsonDecoder) array(depth, slots int) *luavm.Table {
	t := d.state.NewTable(0, 0)
	if d.accept(']') {
		return t
	}
	for i, more := 1, true; more; i, more = i+1, d.accept(',') {
		t.SetInt(i, d.value(depth, slots))
	}
	if !d.accept(']') {
		d.unexpected("comma or array end")
	}
	return t
}

// scalar decodes a string, a number or a literal. expected is for error messages.
func (d *jsonDecoder) scalar(expected string) luavm.Value {
	rest := d.text[d.pos:]
	switch c := rest[0]; {
	case c == '"':
		return d.quoted(expected)
	case c == '-' || isDigit(c):
		if d.decodeInvalid == off && isNonstandardNumber(rest) {
			d.fail(expected, "invalid number", d.pos)
		}
	case strings.HasPrefix(rest, "true"):
		d.pos += 4
		return luavm.Bool(true)
	case strings.HasPrefix(rest, "false"):
		d.pos += 5
		return luavm.Bool(false)
	case strings.HasPrefix(rest, "null"):
		d.pos += 4
		return luavm.Null()
	case d.decodeInvalid == off || !isNonstandardNumber(rest):
		d.fail(expected, "invalid token", d.pos)
	}
	f, n := number.ParsePrefix(rest)
	if n == 0 {
		d.fail(expected, "invalid number", d.pos)
	}
	d.pos += n
	d.state.SpendParsed(rest[:n], f)
	return luavm.Number(f)
}

// isNonstandardNumber reports whether text starts with a number that C accepts and JSON does not.
func isNonstandardNumber(text string) bool {
	if text[0] == '+' {
		return true
	}
	text = strings.TrimPrefix(text, "-")
	if byteAt(text, 0) == '0' {
		return byteAt(text, 1)|0x20 == 'x' || isDigit(byteAt(text, 1))
	}
	word := text[:min(len(text), 3)]
	return strings.EqualFold(word, "inf") || strings.EqualFold(word, "nan")
}

// quoted decodes a string. One without escapes shares the memory of the text.
func (d *jsonDecoder) quoted(expected string) luavm.Value {
	d.pos++
	plain := d.plainRun(expected)
	if d.text[d.pos] == '"' {
		d.pos++
		return luavm.String(plain)
	}
	b := d.state.NewBuffer()
	for b.Add(plain); d.text[d.pos] != '"'; b.Add(d.plainRun(expected)) {
		d.escape(&b, expected)
	}
	d.pos++
	return b.Finish()
}

// plainRun reads up to the next quote or backslash.
func (d *jsonDecoder) plainRun(expected string) string {
	start, end := d.pos, d.pos
	for c := byteAt(d.text, end); c != '"' && c != '\\'; c = byteAt(d.text, end) {
		if c == 0 {
			d.fail(expected, "unexpected end of string", end)
		}
		end++
	}
	d.pos = end
	return d.text[start:end]
}

func (d *jsonDecoder) escape(b *luavm.Buffer, expected string) {
	d.state.Spend(1)
	letter := byteAt(d.text, d.pos+1)
	if i := strings.IndexByte(escapeLetters, letter); i >= 0 {
		b.AddByte(escapedBytes[i])
		d.pos += 2
		return
	}
	if letter != 'u' {
		d.fail(expected, "invalid escape code", d.pos)
	}
	const size = len(`\u0000`)
	r, n := codeUnit(d.text[d.pos:]), size
	if utf16.IsSurrogate(r) {
		if r, n = utf16.DecodeRune(r, codeUnit(d.text[d.pos+size:])), 2*size; r == utf8.RuneError {
			r = -1
		}
	}
	if r < 0 {
		d.fail(expected, "invalid unicode escape code", d.pos)
	}
	b.Add(string(r))
	d.pos += n
}

// codeUnit returns the value of the \uXXXX escape at the start of text, or -1.
func codeUnit(text string) rune {
	if len(text) < 6 || text[:2] != `\u` {
		return -1
	}
	n, err := strconv.ParseUint(text[2:6], 16, 16)
	if err != nil {
		return -1
	}
	return rune(n)
}
