//go:build !linux

package host

// Memory returns a fixed guess on platforms other than Linux. Use --memory to set the real size.
func Memory() int64 { return 8 << 30 }

func FreeMemory() int64 { return Memory() }
