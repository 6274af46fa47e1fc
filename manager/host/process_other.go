//go:build !linux

package host

// process does nothing, because process statistics are read only on Linux.
func process(int, map[string]string) {}
