//go:build !linux

package headroom

import "golang.org/x/sys/unix"

// MachineMemory returns the machine's memory in bytes.
func MachineMemory() uint64 {
	n, err := unix.SysctlUint64("hw.memsize")
	if err != nil {
		return 0
	}
	return n
}
