package jsondoc

import (
	"bytes"
	"cmp"
	"math"
	"strconv"
)

// NewInt returns an Int.
func NewInt(n int64) Value { return Value{text: strconv.FormatInt(n, 10)} }

// NewFloat returns a Float, or the zero Value if f is not finite.
func NewFloat(f float64) Value {
	if math.IsInf(f, 0) || math.IsNaN(f) {
		return Value{}
	}
	var buf [32]byte
	return Value{text: string(appendFloat(buf[:0], f))}
}

// Int returns the value of an Int. It reports false for other kinds, and above math.MaxInt64.
func (v Value) Int() (int64, bool) {
	if v.Kind() != Int {
		return 0, false
	}
	n, err := strconv.ParseInt(v.text, 10, 64)
	return n, err == nil
}

// Float returns the value of an Int or a Float, and 0 for any other kind.
func (v Value) Float() float64 {
	if !v.IsNumber() {
		return 0
	}
	f, _ := strconv.ParseFloat(v.text, 64) // Canonical text is always in range.
	return f
}

// CompareNumbers orders two numbers: exactly if both are Ints, and otherwise as float64.
func CompareNumbers(a, b Value) int {
	if a.Kind() != Int || b.Kind() != Int || (a.text[0] == '-') != (b.text[0] == '-') {
		return cmp.Compare(a.Float(), b.Float())
	}
	if a.text[0] == '-' {
		a, b = b, a
	}
	return cmp.Or(cmp.Compare(len(a.text), len(b.text)), cmp.Compare(a.text, b.text))
}

// appendFloat appends the shortest text that reads back as f, and never as an Int.
func appendFloat(dst []byte, f float64) []byte {
	if abs := math.Abs(f); abs == 0 || 1e-5 <= abs && abs < 1e16 {
		if dst = strconv.AppendFloat(dst, f, 'f', -1, 64); f == math.Trunc(f) {
			dst = append(dst, ".0"...)
		}
		return dst
	}
	dst = strconv.AppendFloat(dst, f, 'e', -1, 64)
	exponent := bytes.LastIndexByte(dst, 'e') + 1
	if dst[exponent] == '-' {
		exponent++
	}
	return append(dst[:exponent], bytes.TrimLeft(dst[exponent:], "+0")...)
}
