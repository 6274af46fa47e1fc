package headroom

import (
	"math"
	"testing"
	"testing/fstest"
)

func TestReadMachine(t *testing.T) {
	const (
		meminfo  = "MemTotal:         500000 kB\nMemFree:            1000 kB\nMemAvailable:     200000 kB\nSwapFree:          30000 kB\n"
		arcstats = "name    type data\nc_min    4    1000\ncompressed_size    4    7\nsize    4    5000\n"
	)
	whole := int64(MachineMemory())
	for name, c := range map[string]struct {
		meminfo, arcstats string
		total, available  int64
	}{
		"Linux":        {meminfo, "", 500000 << 10, 230000 << 10},
		"ZFS":          {meminfo, arcstats, 500000 << 10, 230000<<10 + 4000},
		"old kernel":   {"MemTotal: 500000 kB\n", "", 500000 << 10, math.MaxInt64},
		"nonsense":     {"MemTotal: many\nMemAvailable: \n", "", whole, math.MaxInt64},
		"another OS":   {"", "", whole, math.MaxInt64},
		"nothing left": {"MemAvailable: 0 kB\n", "", whole, 0},
	} {
		total, available, err := readMachine(fstest.MapFS{
			"proc/meminfo": {Data: []byte(c.meminfo)}, "proc/spl/kstat/zfs/arcstats": {Data: []byte(c.arcstats)}})
		if err != nil || total != c.total || available != c.available {
			t.Errorf("%s: %d bytes, of which %d are available: %v", name, total, available, err)
		}
	}
}
