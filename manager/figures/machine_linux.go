package figures

import (
	"os"
	"strconv"
	"strings"
)

// processors returns the cumulative CPU times from /proc/stat, in clock ticks, or zeros after an
// error. The machine's CPU metrics are the differences between two readings. The order is that of
// those metrics: user, nice, system, interrupts, I/O wait, steal and idle.
func processors() (all [7]float64) {
	b, err := os.ReadFile("/proc/stat")
	if err != nil {
		return all
	}
	line, _, _ := strings.Cut(string(b), "\n")
	f := strings.Fields(line)
	if len(f) < 9 {
		return all
	}
	ticks := func(i int) float64 {
		n, _ := strconv.ParseFloat(f[i], 64) // the kernel writes valid numbers
		return n
	}
	return [7]float64{ticks(1), ticks(2), ticks(3), ticks(6) + ticks(7), ticks(5), ticks(8), ticks(4)}
}
