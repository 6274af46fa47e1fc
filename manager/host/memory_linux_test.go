package host

import (
	"testing"
	"testing/fstest"
)

// TestFreeMemoryInContainer checks that the cgroup limit applies, and that caches count as free.
func TestFreeMemoryInContainer(t *testing.T) {
	for limit, want := range map[string]int64{"max": 8192, "99999": 8192, "1000": 421, "500": 1} {
		root := fstest.MapFS{
			"proc/meminfo":               {Data: []byte("MemTotal:  16 kB\nMemAvailable:   8 kB\n")},
			cgroupDir + "memory.max":     {Data: []byte(limit + "\n")},
			cgroupDir + "memory.current": {Data: []byte("900\n")},
			cgroupDir + "memory.stat":    {Data: []byte("anon 579\ninactive_file 300\nactive_file 20\nslab_reclaimable 1\n")},
		}
		if got := freeMemory(root); got != want {
			t.Errorf("limit %s: %d bytes are free, want %d", limit, got, want)
		}
	}
}
