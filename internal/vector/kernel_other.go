//go:build !amd64 && !arm64

package vector

// This file is for processors without assembly code for vector distances. They use the Go versions
// of those loops (kernel.go), and do not prefetch memory.

func fastestKernels(t Type) kernels { return portableKernels(t) }

func prefetch(*byte) {}
