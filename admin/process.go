package admin

import (
	"fmt"
	"sync/atomic"
)

// peakBytes is the largest used_memory so far, peakAllocated the most that MEMORY STATS
// has seen allocated, which is more: objects of the process count, too.
var peakBytes, peakAllocated atomic.Uint64

// residentBytes returns the process's resident memory, 0 where /proc is missing.
func residentBytes() uint64 {
	total, _ := residentPages()
	return uint64(total)
}

// human prints a size as Redis does: 1.50M.
func human(n uint64) string {
	v, unit := float64(n), "B"
	for _, u := range []string{"K", "M", "G", "T"} {
		if v < 1024 {
			break
		}
		v, unit = v/1024, u
	}
	if unit == "B" {
		return fmt.Sprintf("%dB", n)
	}
	return fmt.Sprintf("%.2f%s", v, unit)
}
