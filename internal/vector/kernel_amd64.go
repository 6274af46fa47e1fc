package vector

import "golang.org/x/sys/cpu"

// This file declares the assembly kernels for amd64. A kernel is the inner loop of a vector search:
// the dot product or squared Euclidean distance of a and b. It may prefetch the vector at next. It
// must round exactly like the Go version in kernel.go, so that all replicas get the same distances.

// fastestKernels returns the best kernels for this processor. The Float16 kernels also use F16C,
// which every processor with AVX2 implements.
func fastestKernels(t Type) kernels {
	if cpu.X86.HasAVX2 {
		switch t {
		case Float32:
			return kernels{dotFloat32AVX2, l2Float32AVX2}
		case Float16:
			return kernels{dotFloat16AVX2, l2Float16AVX2}
		case BFloat16:
			return kernels{dotBFloat16AVX2, l2BFloat16AVX2}
		case Int8:
			return kernels{dotInt8AVX2, l2Int8AVX2}
		case Uint8:
			return kernels{dotUint8AVX2, l2Uint8AVX2}
		}
	}
	return portableKernels(t)
}

func dotFloat32AVX2(a, b []byte, next *byte) float64
func l2Float32AVX2(a, b []byte, next *byte) float64
func dotFloat16AVX2(a, b []byte, next *byte) float64
func l2Float16AVX2(a, b []byte, next *byte) float64
func dotBFloat16AVX2(a, b []byte, next *byte) float64
func l2BFloat16AVX2(a, b []byte, next *byte) float64
func dotInt8AVX2(a, b []byte, next *byte) float64
func l2Int8AVX2(a, b []byte, next *byte) float64
func dotUint8AVX2(a, b []byte, next *byte) float64
func l2Uint8AVX2(a, b []byte, next *byte) float64

// prefetch starts loading the 128 bytes at p into the cache. It never faults.
//
//go:noescape
func prefetch(p *byte)
