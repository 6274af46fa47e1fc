package number

import (
	"math"
	"strconv"
	"strings"
)

// Parse converts a string to a number as Lua does: decimal, hexadecimal, "inf" or "nan", with
// optional white space around it. The string ends at its first zero byte.
func Parse(s string) (float64, bool) {
	f, n := ParsePrefix(s)
	if n == 0 {
		return 0, false
	}
	n = skip(s, n, isSpace)
	return f, n == len(s) || s[n] == 0
}

// ParsePrefix reads the longest number at the start of s, as C's strtod does. It returns the number
// of bytes read, which is zero if s does not start with a number.
func ParsePrefix(s string) (f float64, n int) {
	if f, n = shortInteger(s); n > 0 {
		return f, n
	}
	start := skip(s, 0, isSpace)
	negative := at(s, start) == '-'
	if negative || at(s, start) == '+' {
		start++
	}
	if f, n = word(s[start:]); n == 0 {
		f, n = unsigned(s[start:])
	}
	if n == 0 {
		return 0, 0
	}
	if negative {
		f = -f
	}
	return f, start + n
}

// shortInteger handles the common case of a few decimal digits.
func shortInteger(s string) (f float64, n int) {
	const exactDigits = 15
	var v int64
	for ; n < len(s) && isDigit(s[n]); n++ {
		if n == exactDigits {
			return 0, 0
		}
		v = v*10 + int64(s[n]-'0')
	}
	if c := at(s, n); c == '.' || c|0x20 == 'e' || c|0x20 == 'x' {
		return 0, 0
	}
	return float64(v), n
}

func unsigned(s string) (f float64, n int) {
	hex := hasPrefixFold(s, "0x") && (isHex(at(s, 2)) || at(s, 2) == '.' && isHex(at(s, 3)))
	digit, letter, start := isDigit, byte('e'), 0
	if hex {
		digit, letter, start = isHex, 'p', 2
	}
	n = skip(s, start, digit)
	if at(s, n) == '.' && (n > start || digit(at(s, n+1))) {
		n = skip(s, n+1, digit)
	}
	if n == start {
		return 0, 0
	}
	size := exponent(s[n:], letter)
	n += size
	text := s[:n]
	if hex && size == 0 {
		text += "p0"
	}
	f, _ = strconv.ParseFloat(text, 64) // the only possible error is overflow, which gives infinity
	return f, n
}

// exponent returns the length of the exponent at the start of s, or zero.
func exponent(s string, letter byte) int {
	if at(s, 0)|0x20 != letter {
		return 0
	}
	start := 1
	if c := at(s, 1); c == '+' || c == '-' {
		start++
	}
	if end := skip(s, start, isDigit); end > start {
		return end
	}
	return 0
}

// word reads "inf", "infinity", "nan" or "nan(...)".
func word(s string) (float64, int) {
	switch {
	case hasPrefixFold(s, "infinity"):
		return math.Inf(1), 8
	case hasPrefixFold(s, "inf"):
		return math.Inf(1), 3
	case !hasPrefixFold(s, "nan"):
		return 0, 0
	case at(s, 3) == '(':
		end := skip(s, 4, func(c byte) bool { return isDigit(c) || c == '_' || 'a' <= c|0x20 && c|0x20 <= 'z' })
		if at(s, end) == ')' {
			return -Invalid(), end + 1
		}
	}
	return -Invalid(), 3
}

func at(s string, i int) byte {
	if i < len(s) {
		return s[i]
	}
	return 0
}

func skip(s string, i int, class func(byte) bool) int {
	for i < len(s) && class(s[i]) {
		i++
	}
	return i
}

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && s[0]|0x20 == prefix[0] && strings.EqualFold(s[:len(prefix)], prefix)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
func isHex(c byte) bool   { return isDigit(c) || 'a' <= c|0x20 && c|0x20 <= 'f' }
func isSpace(c byte) bool { return c == ' ' || '\t' <= c && c <= '\r' }
