package number

import (
	"math"
	"strconv"
)

// Digits is the precision with which Lua converts numbers to strings.
const Digits = 14

// Format returns f as Lua's tostring does.
func Format(f float64) string {
	var buf [32]byte
	return string(Append(buf[:0], f, Digits))
}

// Append appends f as C's "%.*g" does with the given precision, which must be positive.
func Append(dst []byte, f float64, digits int) []byte {
	// Integers take a faster path, except for zero, which may need a sign.
	if i := Int64(f); float64(i) == f && i != 0 && digits >= Digits && -1e14 < i && i < 1e14 {
		return strconv.AppendInt(dst, i, 10)
	}
	if math.IsNaN(f) || math.IsInf(f, 0) {
		if math.Signbit(f) {
			dst = append(dst, '-')
		}
		if math.IsNaN(f) {
			return append(dst, "nan"...)
		}
		return append(dst, "inf"...)
	}
	return strconv.AppendFloat(dst, f, 'g', digits, 64)
}
