package vector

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
