package jsondoc

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// This file validates JSON literals, strings and numbers, and gives each the one spelling in which
// it is stored (canonical text). For example, "\u0041" becomes "A", and 1.50 becomes 1.5. Input
// that is already canonical is only skipped. Otherwise, omit drops it, and its replacement is
// appended to out. The parsing methods return false after recording an error.

func (p *parser) literal() bool {
	for _, word := range [...]string{"true", "false", "null"} {
		if strings.HasPrefix(p.in[p.at:], word) {
			p.at += len(word)
			return true
		}
	}
	return p.fail("expected value")
}

func (p *parser) string() bool {
	for p.at++; ; {
		p.at = skipPlain(p.in, p.at)
		switch c := p.current(); {
		case c == '"':
			p.at++
			return true
		case c == '\\':
			r, size := Unescape(p.in[p.at:])
			if size == 0 {
				return p.fail("invalid escape")
			}
			if p.at += size; size > 2 || r == '/' {
				p.omit(p.at - size)
				p.out = appendRune(p.out, r)
			}
		case c < ' ':
			return p.fail("control character in a string")
		default:
			_, size := utf8.DecodeRuneInString(p.in[p.at:])
			if size == 1 {
				return p.fail("invalid UTF-8")
			}
			p.at += size
		}
	}
}

func (p *parser) digits() string {
	start := p.at
	p.at = digitsEnd(p.in, start)
	return p.in[start:p.at]
}

func digitsEnd(s string, i int) int {
	for i < len(s) && isDigit(s[i]) {
		i++
	}
	return i
}

// exactDigits is how many decimal digits a float64 always preserves.
const exactDigits = 15

// isCanonicalDecimal reports whether a number with so many whole digits is certain to keep its spelling.
func isCanonicalDecimal(whole int, fraction string) bool {
	return whole+len(fraction) <= exactDigits && !strings.HasPrefix(fraction, "00000") &&
		(fraction == "0" || fraction[len(fraction)-1] != '0')
}

func (p *parser) number() bool {
	start, limit := p.at, "18446744073709551615"
	if p.current() == '-' {
		p.at, limit = p.at+1, "9223372036854775808"
	}
	whole := p.digits()
	if whole == "" || whole[0] == '0' && len(whole) > 1 {
		return p.fail("invalid number")
	}
	canonical := len(whole) < len(limit) && p.in[start:p.at] != "-0" || len(whole) == len(limit) && whole <= limit
	if p.current() == '.' {
		p.at++
		fraction := p.digits()
		if fraction == "" {
			return p.fail("invalid number")
		}
		canonical = isCanonicalDecimal(len(whole), fraction)
	}
	if p.current()|0x20 == 'e' {
		if p.at++; p.current() == '+' || p.current() == '-' {
			p.at++
		}
		if canonical = false; p.digits() == "" {
			return p.fail("invalid number")
		}
	}
	return canonical || p.rewriteFloat(start)
}

func (p *parser) rewriteFloat(start int) bool {
	f, err := strconv.ParseFloat(p.in[start:p.at], 64)
	if err != nil {
		p.at--
		return p.fail("number out of range")
	}
	var buf [32]byte
	if text := appendFloat(buf[:0], f); string(text) != p.in[start:p.at] {
		p.omit(start)
		if p.out = append(p.out, text...); len(p.out) > MaxSize {
			p.err = ErrSize
		}
	}
	return p.err == nil
}
