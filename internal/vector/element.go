package vector

import (
	"encoding/binary"
	"math"
)

// Type is the encoding of a vector's elements. Elements are little-endian on every platform.
type Type uint8

// The supported element types. Their values are part of the graph file format.
const (
	Float32 Type = iota
	Float64
	Float16
	BFloat16
	Int8
	Uint8
)

var (
	typeNames = []string{"FLOAT32", "FLOAT64", "FLOAT16", "BFLOAT16", "INT8", "UINT8"}
	typeSizes = [...]int{4, 8, 2, 2, 1, 1}

	// exponentMasks selects the exponent within the top 16 bits of a floating-point element.
	exponentMasks = [...]uint16{Float32: 0x7f80, Float64: 0x7ff0, Float16: 0x7c00, BFloat16: 0x7f80}

	le = binary.LittleEndian
)

// ParseType returns the type with the given name, ignoring case.
func ParseType(name string) (Type, bool) { return parseName[Type](typeNames, name) }

// String returns the name of the type in upper case.
func (t Type) String() string { return typeNames[t] }

// Size returns the size of one element in bytes.
func (t Type) Size() int { return typeSizes[t] }

// Append appends x as one element. Floating-point types round to the nearest value, ties to even.
// It returns dst and false if x is not finite, is out of range, or is a fraction and t is an
// integer type.
func (t Type) Append(dst []byte, x float64) ([]byte, bool) {
	// Each floating-point limit is the smallest value that rounds to infinity.
	switch abs := math.Abs(x); {
	case t == Float64 && abs <= math.MaxFloat64:
		return le.AppendUint64(dst, math.Float64bits(x)), true
	case t == Float32 && abs < 0x1p128-0x1p103:
		return le.AppendUint32(dst, math.Float32bits(float32(x))), true
	case t == Float16 && abs < 0x1p16-0x1p4:
		return le.AppendUint16(dst, roundTo16Bits(x, 10, -14)), true
	case t == BFloat16 && abs < 0x1p128-0x1p119:
		return le.AppendUint16(dst, roundTo16Bits(x, 7, -126)), true
	case t == Int8 && x >= math.MinInt8 && x <= math.MaxInt8 && x == math.Trunc(x),
		t == Uint8 && x >= 0 && x <= math.MaxUint8 && x == math.Trunc(x):
		return append(dst, byte(int(x))), true
	}
	return dst, false
}

// roundTo16Bits encodes x in a 16-bit format directly. Going through float32 would round twice.
func roundTo16Bits(x float64, fractionBits, minExponent int) uint16 {
	sign := uint16(math.Float64bits(x)>>63) << 15
	exponent := max(math.Ilogb(x), minExponent)
	significand := int(math.RoundToEven(math.Ldexp(math.Abs(x), fractionBits-exponent)))
	// The significand's leading bit carries into the exponent field.
	return sign | uint16((exponent-minExponent)<<fractionBits+significand)
}

// firstNonFinite returns the position of the first NaN or infinity, or -1.
func (t Type) firstNonFinite(blob []byte) int {
	if t == Int8 || t == Uint8 {
		return -1
	}
	size, mask := t.Size(), exponentMasks[t]
	for end := size; end <= len(blob); end += size {
		if le.Uint16(blob[end-2:end])&mask == mask {
			return end/size - 1
		}
	}
	return -1
}

// element decodes element i.
func (t Type) element(blob []byte, i int) float64 {
	switch t {
	case Float32:
		return float64(float32At(blob, i))
	case Float64:
		return float64At(blob, i)
	case Float16:
		return float64(float16At(blob, i))
	case BFloat16:
		return float64(bfloat16At(blob, i))
	case Int8:
		return float64(int8(blob[i]))
	}
	return float64(blob[i])
}

func float32At(b []byte, i int) float32 { return math.Float32frombits(le.Uint32(b[4*i : 4*i+4])) }

func float64At(b []byte, i int) float64 { return math.Float64frombits(le.Uint64(b[8*i : 8*i+8])) }

func bfloat16At(b []byte, i int) float32 {
	return math.Float32frombits(uint32(le.Uint16(b[2*i:2*i+2])) << 16)
}

func float16At(b []byte, i int) float32 {
	h := uint32(le.Uint16(b[2*i : 2*i+2]))
	bits := h&0x8000<<16 | h&0x7fff<<13
	if h&0x7c00 == 0x7c00 {
		bits |= 0x7f800000
	}
	return math.Float32frombits(bits) * 0x1p112 // the difference between the exponent biases
}
