package headroom

import "golang.org/x/sys/unix"

// MachineMemory returns the machine's memory in bytes.
func MachineMemory() uint64 {
	var s unix.Sysinfo_t
	if unix.Sysinfo(&s) != nil {
		return 0
	}
	return uint64(s.Totalram) * uint64(s.Unit)
}
