package stdlib

import (
	"math"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/luavm"
	"github.com/quorate/quorate/fsm/luavm/number"
)

// This file implements Lua's string.format. Redis passes most conversions to C's printf, whose
// output differs from that of Go's fmt, so flags, padding and special numbers are reproduced here.
// That includes cutting most strings at their first zero byte (luavm.CString).

// conversion is one conversion specification of C's printf.
type conversion struct {
	flags     string
	width     int
	precision int // -1 if there is none
	verb      byte
}

func (c conversion) has(flag byte) bool { return strings.IndexByte(c.flags, flag) >= 0 }

func stringFormat(s *luavm.State) int {
	format, b := s.CheckString(1), s.NewBuffer()
	for arg := 1; ; {
		literal, rest, found := strings.Cut(format, "%")
		if b.Add(literal); !found {
			return s.Return(b.Finish())
		}
		s.Spend(2)
		if byteAt(rest, 0) == '%' {
			b.AddByte('%')
			format = rest[1:]
			continue
		}
		if arg++; arg > s.Top() {
			s.ArgError(arg, "no value")
		}
		var c conversion
		c, format = parseConversion(s, rest)
		c.write(s, &b, arg)
	}
}

// parseConversion reads what follows a percent sign.
func parseConversion(s *luavm.State, text string) (c conversion, rest string) {
	const maxFlags = 5
	rest = text
	for len(text)-len(rest) <= maxFlags && rest != "" && strings.IndexByte("-+ #0", rest[0]) >= 0 {
		rest = rest[1:]
	}
	if c.flags = text[:len(text)-len(rest)]; len(c.flags) > maxFlags {
		s.Errorf("invalid format (repeated flags)")
	}
	twoDigits := func() (n int) {
		for i := 0; i < 2 && isDigit(byteAt(rest, 0)); i++ {
			n, rest = n*10+int(rest[0]-'0'), rest[1:]
		}
		return n
	}
	c.width, c.precision = twoDigits(), -1
	if byteAt(rest, 0) == '.' {
		rest = rest[1:]
		c.precision = twoDigits()
	}
	if c.verb = byteAt(rest, 0); isDigit(c.verb) {
		s.Errorf("invalid format (width or precision too long)")
	}
	return c, rest[min(1, len(rest)):]
}

func (c conversion) write(s *luavm.State, b *luavm.Buffer, arg int) {
	switch c.verb {
	case 'c':
		b.Add(luavm.CString(c.pad("", string([]byte{byte(number.Int32(s.CheckNumber(arg)))}), false)))
	case 'd', 'i':
		n := s.CheckInt64(arg)
		b.Add(c.integer(c.sign(n < 0), strings.TrimPrefix(strconv.FormatInt(n, 10), "-")))
	case 'o', 'u', 'x', 'X':
		b.Add(c.unsigned(number.Uint64(s.CheckNumber(arg))))
	case 'e', 'E', 'f', 'g', 'G':
		text := c.float(s.CheckNumber(arg))
		s.Spend(int64(len(text)+max(c.precision, 0)) / 2)
		b.Add(text)
	case 'q':
		quote(s, b, s.CheckString(arg))
	case 's':
		b.Add(c.text(s.CheckString(arg)))
	default:
		s.Errorf("invalid option '%%%s' to 'format'", luavm.CString(string([]byte{c.verb})))
	}
}

func (c conversion) text(text string) string {
	const verbatim = 100 // from this length on, Redis keeps zero bytes
	if c.precision < 0 && len(text) >= verbatim {
		return text
	}
	if c.precision >= 0 {
		text = text[:min(len(text), c.precision)]
	}
	return c.pad("", luavm.CString(text), false)
}

func (c conversion) sign(negative bool) string {
	switch {
	case negative:
		return "-"
	case c.has('+'):
		return "+"
	case c.has(' '):
		return " "
	}
	return ""
}

// pad fills up to the width. If zeros are allowed and requested, they follow the prefix.
func (c conversion) pad(prefix, text string, zeros bool) string {
	fill := c.width - len(prefix) - len(text)
	switch {
	case fill <= 0:
		return prefix + text
	case c.has('-'):
		return prefix + text + strings.Repeat(" ", fill)
	case zeros && c.has('0'):
		return prefix + strings.Repeat("0", fill) + text
	}
	return strings.Repeat(" ", fill) + prefix + text
}

func (c conversion) integer(prefix, digits string) string {
	if c.precision == 0 && digits == "0" {
		digits = ""
	}
	digits = strings.Repeat("0", max(c.precision-len(digits), 0)) + digits
	if c.verb == 'o' && c.has('#') && !strings.HasPrefix(digits, "0") {
		digits = "0" + digits
	}
	return c.pad(prefix, digits, c.precision < 0)
}

func (c conversion) unsigned(n uint64) string {
	switch c.verb {
	case 'o':
		return c.integer("", strconv.FormatUint(n, 8))
	case 'u':
		return c.integer("", strconv.FormatUint(n, 10))
	}
	prefix := ""
	if c.has('#') && n != 0 {
		prefix = "0x"
	}
	return c.inCase(c.integer(prefix, strconv.FormatUint(n, 16)))
}

func (c conversion) inCase(text string) string {
	if isUpper(c.verb) {
		return strings.ToUpper(text)
	}
	return text
}

func (c conversion) float(f float64) string {
	sign := c.sign(math.Signbit(f))
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return c.inCase(c.pad(sign, number.Format(math.Abs(f)), false))
	}
	verb, precision := c.verb|0x20, c.precision
	if precision < 0 {
		precision = 6
	} else if verb == 'g' {
		precision = max(precision, 1)
	}
	text := strconv.FormatFloat(math.Abs(f), verb, precision, 64)
	if c.has('#') {
		text = alternateForm(text, verb, precision)
	}
	return c.inCase(c.pad(sign, text, true))
}

// alternateForm applies the # flag: there is always a point, and %g keeps its trailing zeros.
func alternateForm(text string, verb byte, precision int) string {
	mantissa, exponent := text, ""
	if i := strings.IndexByte(text, 'e'); i >= 0 {
		mantissa, exponent = text[:i], text[i:]
	}
	whole, fraction, _ := strings.Cut(mantissa, ".")
	if verb == 'g' {
		significant := max(len(strings.TrimLeft(whole+fraction, "0")), 1)
		fraction += strings.Repeat("0", max(precision-significant, 0))
	}
	return whole + "." + fraction + exponent
}

// quote implements %q, which produces a Lua string literal.
func quote(s *luavm.State, b *luavm.Buffer, text string) {
	s.Spend(int64(len(text) / 8))
	b.AddByte('"')
	for _, c := range []byte(text) {
		switch c {
		case '"', '\\', '\n':
			b.AddBytes('\\', c)
		case '\r':
			b.Add(`\r`)
		case 0:
			b.Add(`\000`)
		default:
			b.AddByte(c)
		}
	}
	b.AddByte('"')
}
