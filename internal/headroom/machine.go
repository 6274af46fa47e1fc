package headroom

import (
	"io/fs"
	"math"
	"strconv"
	"strings"
)

// This file reads how much memory the machine has, and how much of it other processes leave.

// assumedMemory is the machine's memory if the system does not report it.
const assumedMemory = 8 << 30

// readMachine returns the machine's memory, and the bytes that it can provide before the kernel
// kills a process. available is math.MaxInt64 if it is unknown. root is "/" except in tests.
func readMachine(root fs.FS) (total, available int64, err error) {
	if total = int64(MachineMemory()); total == 0 {
		total = assumedMemory
	}
	text, err := fs.ReadFile(root, "proc/meminfo")
	kb := namedNumbers(text, 1, "MemTotal:", "MemAvailable:", "SwapFree:")
	if kb[0] > 0 {
		total = min(total, kb[0]<<10) // In an LXC container, only this file shows its limit.
	}
	if kb[1] < 0 {
		return total, math.MaxInt64, err
	}
	// ZFS shrinks its cache on demand, but the kernel does not count that as available.
	text, _ = fs.ReadFile(root, "proc/spl/kstat/zfs/arcstats") // It exists only with ZFS.
	cache := namedNumbers(text, 2, "size", "c_min")
	return total, (kb[1]+max(kb[2], 0))<<10 + max(cache[0]-cache[1], 0), nil
}

// namedNumbers returns the number in a column of the line that begins with each name, or -1.
func namedNumbers(text []byte, column int, names ...string) []int64 {
	found := make([]int64, len(names))
	for i, name := range names {
		found[i] = -1
		_, rest, _ := strings.Cut("\n"+string(text), "\n"+name+" ")
		line, _, _ := strings.Cut(rest, "\n")
		if fields := strings.Fields(line); len(fields) >= column {
			if n, err := strconv.ParseInt(fields[column-1], 10, 64); err == nil {
				found[i] = n
			}
		}
	}
	return found
}
