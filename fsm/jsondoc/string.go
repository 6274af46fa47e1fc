package jsondoc

import (
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// This file converts between Go strings and JSON strings. Those are stored as canonical text, which
// escapes only quotes, backslashes and control characters, each in one way. Equal strings therefore
// have equal text, and names can be compared without unescaping them.

// A Key is the canonical text of a member's name, with its quotes.
type Key string

// KeyOf returns the key for a name, which must be valid UTF-8.
func KeyOf(name string) Key { return Key(NewString(name).text) }

// Name returns the unescaped name.
func (k Key) Name() string { return Value{text: string(k)}.Str() }

// NewString returns a String. It replaces invalid UTF-8 with U+FFFD.
func NewString(s string) Value {
	if skipPlain(s, 0) == len(s) {
		return Value{text: `"` + s + `"`}
	}
	text := append(make([]byte, 0, len(s)+8), '"')
	for _, r := range s {
		text = appendRune(text, r)
	}
	return Value{text: string(append(text, '"'))}
}

// Str returns the unescaped content of a String, and "" for any other kind.
func (v Value) Str() string {
	if v.first() != '"' {
		return ""
	}
	s := v.inner()
	i := strings.IndexByte(s, '\\')
	if i < 0 {
		return s
	}
	var b strings.Builder
	for b.Grow(len(s)); i >= 0; i = strings.IndexByte(s, '\\') {
		r, size := Unescape(s[i:])
		b.WriteString(s[:i])
		b.WriteRune(r)
		s = s[i+size:]
	}
	b.WriteString(s)
	return b.String()
}

// Concat returns the String v followed by the String tail.
func (v Value) Concat(tail Value) Value { return Value{text: v.text[:len(v.text)-1] + tail.text[1:]} }

// escaped lists the characters that canonical text writes as a backslash and one of escapeLetters.
const escaped, escapeLetters = "\"\\\b\f\n\r\t", `"\bfnrt`

// Unescape decodes the JSON escape sequence at the start of s, and returns its length. The length
// is 0 if the sequence is invalid, which includes half of a surrogate pair.
func Unescape(s string) (r rune, size int) {
	if len(s) < 2 {
		return 0, 0
	}
	if i := strings.IndexByte(escapeLetters+"/", s[1]); i >= 0 {
		return rune((escaped + "/")[i]), 2
	}
	if r = codeUnit(s); r < 0 {
		return 0, 0
	}
	if !utf16.IsSurrogate(r) {
		return r, 6
	}
	if r = utf16.DecodeRune(r, codeUnit(s[6:])); r == utf8.RuneError {
		return 0, 0
	}
	return r, 12
}

func codeUnit(s string) rune {
	if len(s) >= 6 && s[:2] == `\u` {
		if n, err := strconv.ParseUint(s[2:6], 16, 16); err == nil {
			return rune(n)
		}
	}
	return -1
}

func appendRune(dst []byte, r rune) []byte {
	if r >= ' ' && r != '"' && r != '\\' {
		return utf8.AppendRune(dst, r)
	}
	if i := strings.IndexByte(escaped, byte(r)); i >= 0 {
		return append(dst, '\\', escapeLetters[i])
	}
	return append(dst, '\\', 'u', '0', '0', '0'+byte(r>>4), "0123456789abcdef"[r&15])
}

// StrLen returns len(v.Str()) for a String, without allocating.
func (v Value) StrLen() int {
	s := v.inner()
	n := len(s)
	for i := strings.IndexByte(s, '\\'); i >= 0; i = strings.IndexByte(s, '\\') {
		size := 2 // In canonical text, each escape sequence stands for one byte.
		if s[i+1] == 'u' {
			size = 6
		}
		n, s = n-size+1, s[i+size:]
	}
	return n
}
