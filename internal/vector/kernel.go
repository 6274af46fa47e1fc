package vector

// This file has the portable kernels, the inner loops that compute the distance between two vectors
// for a similarity search.
//
// Replicas on different processors must compute identical distances, so all kernels of a type
// round in the same order. For floats of up to 32 bits, the term of element i is added to lane
// i mod 32. The upper half of the lanes is then added to the lower half until four remain, which
// are summed as (0+1)+(2+3). Fused multiply-add is not used: it is slow to emulate where it is
// missing, and memory bandwidth limits a search anyway. The explicit conversions around products
// keep the compiler from fusing.

import "math/bits"

// lanes is the number of elements in a block.
const lanes = 32

// A kernel sums one term per element over two vectors of the same positive number of blocks.
// Meanwhile it may prefetch as many bytes at next, so that memory stays busy between two vectors.
type kernel func(a, b []byte, next *byte) float64

// kernels holds the dot product and the squared Euclidean distance for one element type.
type kernels struct{ dot, l2 kernel }

// portableKernels returns the kernels that are written in Go.
func portableKernels(t Type) kernels {
	switch t {
	case Float64:
		return kernels{dotFloat64, l2Float64}
	case Int8:
		return kernels{dotInteger[int8], l2Integer[int8]}
	case Uint8:
		return kernels{dotInteger[uint8], l2Integer[uint8]}
	}
	return kernels{t.dotBlocks, t.l2Blocks}
}

type block [lanes]float32

func (t Type) dotBlocks(a, b []byte, _ *byte) float64 {
	var sums, x, y block
	for len(a) > 0 {
		a, b = x.decode(t, a), y.decode(t, b)
		for i := range sums {
			sums[i] += float32(x[i] * y[i])
		}
	}
	return sums.reduce()
}

func (t Type) l2Blocks(a, b []byte, _ *byte) float64 {
	var sums, x, y block
	for len(a) > 0 {
		a, b = x.decode(t, a), y.decode(t, b)
		for i := range sums {
			d := x[i] - y[i]
			sums[i] += float32(d * d)
		}
	}
	return sums.reduce()
}

// decode fills v from the start of src and returns the rest of src.
func (v *block) decode(t Type, src []byte) []byte {
	switch t {
	case Float16:
		for i := range v {
			v[i] = float16At(src[:2*lanes], i)
		}
	case BFloat16:
		for i := range v {
			v[i] = bfloat16At(src[:2*lanes], i)
		}
	default:
		for i := range v {
			v[i] = float32At(src[:4*lanes], i)
		}
	}
	return src[lanes*t.Size():]
}

func (v *block) reduce() float64 {
	for half := lanes / 2; half >= 4; half /= 2 {
		for i := range half {
			v[i] += v[i+half]
		}
	}
	return float64((v[0] + v[1]) + (v[2] + v[3]))
}

func dotFloat64(a, b []byte, _ *byte) float64 {
	var s0, s1, s2, s3 float64
	for ; len(a) >= 32 && len(b) >= 32; a, b = a[32:], b[32:] {
		s0 += float64(float64At(a, 0) * float64At(b, 0))
		s1 += float64(float64At(a, 1) * float64At(b, 1))
		s2 += float64(float64At(a, 2) * float64At(b, 2))
		s3 += float64(float64At(a, 3) * float64At(b, 3))
	}
	return (s0 + s1) + (s2 + s3)
}

func l2Float64(a, b []byte, _ *byte) float64 {
	var s0, s1, s2, s3 float64
	for ; len(a) >= 32 && len(b) >= 32; a, b = a[32:], b[32:] {
		s0 += square(float64At(a, 0) - float64At(b, 0))
		s1 += square(float64At(a, 1) - float64At(b, 1))
		s2 += square(float64At(a, 2) - float64At(b, 2))
		s3 += square(float64At(a, 3) - float64At(b, 3))
	}
	return (s0 + s1) + (s2 + s3)
}

func differingBits(a, b []byte, _ *byte) float64 {
	sum := 0
	for ; len(a) >= 16 && len(b) >= 16; a, b = a[16:], b[16:] {
		sum += bits.OnesCount64(le.Uint64(a)^le.Uint64(b)) + bits.OnesCount64(le.Uint64(a[8:])^le.Uint64(b[8:]))
	}
	return float64(sum)
}

func square(x float64) float64 { return float64(x * x) }

// dotInteger is exact, as is l2Integer: 32768 terms of at most 255*255 fit into an int32.
func dotInteger[T int8 | uint8](a, b []byte, _ *byte) float64 {
	var sum int32
	for i, y := range b[:len(a)] {
		sum += int32(T(a[i])) * int32(T(y))
	}
	return float64(sum)
}

func l2Integer[T int8 | uint8](a, b []byte, _ *byte) float64 {
	var sum int32
	for i, y := range b[:len(a)] {
		d := int32(T(a[i])) - int32(T(y))
		sum += d * d
	}
	return float64(sum)
}
