//go:build !linux

package process

// returnProgram does nothing. The executable's resident pages are released only on Linux.
func returnProgram() {}
