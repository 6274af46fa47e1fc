package vector

// This file declares the assembly kernels for arm64. A kernel is the inner loop of a vector search:
// the dot product or squared Euclidean distance of a and b. It may prefetch the vector at next. It
// must round exactly like the Go version in kernel.go, so that all replicas get the same distances.

// fastestKernels returns the best kernels for this processor. Every arm64 processor has NEON.
func fastestKernels(t Type) kernels {
	if t == Float32 {
		return kernels{dotFloat32NEON, l2Float32NEON}
	}
	return portableKernels(t)
}

func dotFloat32NEON(a, b []byte, next *byte) float64
func l2Float32NEON(a, b []byte, next *byte) float64

// prefetch starts loading the 128 bytes at p into the cache. It never faults.
//
//go:noescape
func prefetch(p *byte)
