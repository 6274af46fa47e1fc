package stdlib

// These are the character classes of the C locale, for Lua's patterns and string functions. Redis
// classifies single bytes with C's ctype.h, so Go's Unicode classes would give other results.

func isLower(c byte) bool   { return 'a' <= c && c <= 'z' }
func isUpper(c byte) bool   { return 'A' <= c && c <= 'Z' }
func isAlpha(c byte) bool   { return isLower(c | 0x20) }
func isDigit(c byte) bool   { return '0' <= c && c <= '9' }
func isAlnum(c byte) bool   { return isAlpha(c) || isDigit(c) }
func isHex(c byte) bool     { return isDigit(c) || 'a' <= c|0x20 && c|0x20 <= 'f' }
func isControl(c byte) bool { return c < ' ' || c == 127 }
func isPunct(c byte) bool   { return ' ' < c && c < 127 && !isAlnum(c) }
func isSpace(c byte) bool   { return c == ' ' || '\t' <= c && c <= '\r' }

// byteAt returns s[i], or the zero byte that ends a C string.
func byteAt(s string, i int) byte {
	if i < len(s) {
		return s[i]
	}
	return 0
}
