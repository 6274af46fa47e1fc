//go:build !linux

package host

// Memory returns a fixed guess on platforms other than Linux. Use --memory to set the real size.
func Memory() int64 { return 8 << 30 }

// FreeMemory returns the same guess, because free memory is measured only on Linux.
func FreeMemory() int64 { return Memory() }
