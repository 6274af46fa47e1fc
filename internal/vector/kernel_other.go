//go:build !amd64 && !arm64

package vector

func fastestKernels(t Type) kernels { return portableKernels(t) }

func prefetch(*byte) {}
