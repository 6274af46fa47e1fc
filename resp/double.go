package resp

import (
	"math"
	"math/bits"
	"strconv"
)

// This file formats doubles exactly like Redis 7.2 and later, and Valkey, because clients compare
// the text. Those servers use Grisu2 (Florian Loitsch, "Printing Floating-Point Numbers Quickly and
// Accurately with Integers", 2010), whose output round-trips but is not always the shortest.
//
// strconv always finds the shortest text, so it cannot be used. Grisu2 has an extra digit or a
// different last digit for 0.4% of random doubles and 8% of the multiples of 0.1, such as
// 5382.4000000000005 instead of 5382.400000000001.

// AppendDouble appends f in the format of command replies: 0.1, 1e+21, inf, -inf or nan.
func AppendDouble(dst []byte, f float64) []byte {
	const integers = 1 << 62 // integers up to this magnitude are written in full
	switch {
	case f >= -integers && f <= integers && f == float64(int64(f)) && (f != 0 || !math.Signbit(f)):
		return strconv.AppendInt(dst, int64(f), 10)
	case f != f:
		return append(dst, "nan"...)
	case f < 0 || f == 0: // only negative zero gets here
		dst = append(dst, '-')
		f = -f
	}
	switch {
	case f == 0:
		return append(dst, '0')
	case math.IsInf(f, 1):
		return append(dst, "inf"...)
	}
	var room [20]byte
	digits, exp := shortest(room[:0], f)
	return appendDecimal(dst, digits, exp)
}

// appendDecimal appends digits * 10^exp. It writes an integer if that has at most seven trailing
// zeros, and a decimal fraction if that has at most six decimal places or is between 0.001 and
// 10000. Otherwise it uses exponent notation.
func appendDecimal(dst, digits []byte, exp int) []byte {
	const zeros = "000000000"
	n := len(digits)
	first := exp + n - 1 // the power of ten of the first digit
	switch {
	case exp >= 0 && exp < 8:
		return append(append(dst, digits...), zeros[:exp]...)
	case exp < 0 && (exp > -7 || first > -4 && first < 4):
		if first >= 0 {
			dst = append(append(dst, digits[:first+1]...), '.')
			return append(dst, digits[first+1:]...)
		}
		dst = append(append(dst, "0."...), zeros[:-first-1]...)
		return append(dst, digits...)
	}
	dst = append(dst, digits[0])
	if n > 1 {
		dst = append(append(dst, '.'), digits[1:]...)
	}
	dst = append(dst, 'e')
	if first >= 0 {
		dst = append(dst, '+')
	}
	return strconv.AppendInt(dst, int64(first), 10)
}

// binary is the number frac * 2^exp.
type binary struct {
	frac uint64
	exp  int
}

// normal normalizes b, so that the highest bit of frac is set.
func (b binary) normal() binary {
	shift := bits.LeadingZeros64(b.frac)
	return binary{b.frac << shift, b.exp - shift}
}

// times returns the product of two normalized numbers, rounded to 64 bits.
func (b binary) times(c binary) binary {
	high, low := bits.Mul64(b.frac, c.frac)
	return binary{high + low>>63, b.exp + c.exp + 64}
}

// shortest appends the Grisu2 digits of a positive finite f, and returns exp such that f is digits
// * 10^exp.
func shortest(digits []byte, f float64) ([]byte, int) {
	const fractionBits, hidden = 52, 1 << 52
	all := math.Float64bits(f)
	v := binary{all & (hidden - 1), int(all >> fractionBits)}
	if v.exp > 0 {
		v.frac |= hidden
	} else {
		v.exp = 1 // denormal
	}
	v.exp -= 1023 + fractionBits

	// All numbers between low and high parse as f. Below a power of two, the next double is only
	// half as far away.
	high := binary{2*v.frac + 1, v.exp - 1}.normal()
	low := binary{2*v.frac - 1, v.exp - 1}
	if v.frac == hidden {
		low = binary{4*v.frac - 1, v.exp - 2}
	}
	low = binary{low.frac << (low.exp - high.exp), high.exp}

	// Scale by a power of ten so that the integer part has at most 32 bits.
	power, ten := powerFor(high.exp)
	v, high, low = v.normal().times(power), high.times(power), low.times(power)
	high.frac-- // narrow the interval by the possible rounding error
	low.frac++
	digits, exp := generate(digits, v, high, high.frac-low.frac)
	return digits, exp - ten
}

// generate appends the digits of a number between high-within and high that is close to v. It also
// returns the decimal exponent of the last digit.
func generate(digits []byte, v, high binary, within uint64) ([]byte, int) {
	point := uint(-high.exp) // number of fractional bits
	one := uint64(1) << point
	toV := high.frac - v.frac
	integer, fraction := uint32(high.frac>>point), high.frac&(one-1)

	exp, unit := 10, uint32(1e9)
	for ; exp > 1 && integer < unit; unit /= 10 {
		exp-- // skip leading zeros
	}
	for ; exp > 0; unit /= 10 {
		digit := integer / unit
		if digit > 0 || len(digits) > 0 {
			digits = append(digits, '0'+byte(digit))
		}
		integer -= digit * unit
		exp--
		if rest := uint64(integer)<<point + fraction; rest <= within {
			approach(digits, toV, within, rest, uint64(unit)<<point)
			return digits, exp
		}
	}
	for {
		fraction *= 10
		within *= 10
		toV *= 10
		exp--
		if digit := fraction >> point; digit > 0 || len(digits) > 0 {
			digits = append(digits, '0'+byte(digit))
		}
		fraction &= one - 1
		if fraction < within {
			approach(digits, toV, within, fraction, one)
			return digits, exp
		}
	}
}

// approach decrements the last digit, whose weight is unit, while that brings the number closer to
// v. rest and toV are the distances of the number and of v from the upper end of the interval.
func approach(digits []byte, toV, within, rest, unit uint64) {
	for rest < toV && within-rest >= unit && (rest+unit < toV || toV-rest > rest+unit-toV) {
		digits[len(digits)-1]--
		rest += unit
	}
}

// powerFor returns the smallest power of ten in the table that scales a normalized number with
// binary exponent exp to an exponent between -60 and -32. ten is the power's decimal exponent.
func powerFor(exp int) (power binary, ten int) {
	ten = -((exp + 61) * 315653 >> 20) // log10(2) = 315653 / 2^20
	i := (ten - firstPower + 7) / powerStep
	ten = firstPower + i*powerStep
	return binary{powers[i], ten*217706>>16 - 63}, ten // log2(10) = 217706 / 2^16
}

const firstPower, powerStep = -348, 8

// powers are the 64 highest bits of 10^-348, 10^-340 ... 10^340, rounded.
var powers = [...]uint64{
	0xfa8fd5a0081c0288, 0xbaaee17fa23ebf76, 0x8b16fb203055ac76, 0xcf42894a5dce35ea,
	0x9a6bb0aa55653b2d, 0xe61acf033d1a45df, 0xab70fe17c79ac6ca, 0xff77b1fcbebcdc4f,
	0xbe5691ef416bd60c, 0x8dd01fad907ffc3c, 0xd3515c2831559a83, 0x9d71ac8fada6c9b5,
	0xea9c227723ee8bcb, 0xaecc49914078536d, 0x823c12795db6ce57, 0xc21094364dfb5637,
	0x9096ea6f3848984f, 0xd77485cb25823ac7, 0xa086cfcd97bf97f4, 0xef340a98172aace5,
	0xb23867fb2a35b28e, 0x84c8d4dfd2c63f3b, 0xc5dd44271ad3cdba, 0x936b9fcebb25c996,
	0xdbac6c247d62a584, 0xa3ab66580d5fdaf6, 0xf3e2f893dec3f126, 0xb5b5ada8aaff80b8,
	0x87625f056c7c4a8b, 0xc9bcff6034c13053, 0x964e858c91ba2655, 0xdff9772470297ebd,
	0xa6dfbd9fb8e5b88f, 0xf8a95fcf88747d94, 0xb94470938fa89bcf, 0x8a08f0f8bf0f156b,
	0xcdb02555653131b6, 0x993fe2c6d07b7fac, 0xe45c10c42a2b3b06, 0xaa242499697392d3,
	0xfd87b5f28300ca0e, 0xbce5086492111aeb, 0x8cbccc096f5088cc, 0xd1b71758e219652c,
	0x9c40000000000000, 0xe8d4a51000000000, 0xad78ebc5ac620000, 0x813f3978f8940984,
	0xc097ce7bc90715b3, 0x8f7e32ce7bea5c70, 0xd5d238a4abe98068, 0x9f4f2726179a2245,
	0xed63a231d4c4fb27, 0xb0de65388cc8ada8, 0x83c7088e1aab65db, 0xc45d1df942711d9a,
	0x924d692ca61be758, 0xda01ee641a708dea, 0xa26da3999aef774a, 0xf209787bb47d6b85,
	0xb454e4a179dd1877, 0x865b86925b9bc5c2, 0xc83553c5c8965d3d, 0x952ab45cfa97a0b3,
	0xde469fbd99a05fe3, 0xa59bc234db398c25, 0xf6c69a72a3989f5c, 0xb7dcbf5354e9bece,
	0x88fcf317f22241e2, 0xcc20ce9bd35c78a5, 0x98165af37b2153df, 0xe2a0b5dc971f303a,
	0xa8d9d1535ce3b396, 0xfb9b7cd9a4a7443c, 0xbb764c4ca7a44410, 0x8bab8eefb6409c1a,
	0xd01fef10a657842c, 0x9b10a4e5e9913129, 0xe7109bfba19c0c9d, 0xac2820d9623bf429,
	0x80444b5e7aa7cf85, 0xbf21e44003acdd2d, 0x8e679c2f5e44ff8f, 0xd433179d9c8cb841,
	0x9e19db92b4e31ba9, 0xeb96bf6ebadf77d9, 0xaf87023b9bf0ee6b,
}
