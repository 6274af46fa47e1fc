package host

import (
	"fmt"
	"io/fs"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Memory returns the machine's RAM in bytes, or the container's cgroup limit if that is lower.
func Memory() int64 {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return 0
	}
	total := int64(info.Totalram) * int64(info.Unit)
	if limit, ok := readNumber(os.DirFS("/"), cgroupDir+"memory.max", ""); ok {
		total = min(total, limit)
	}
	return total
}

// cgroupDir has memory limits only in a container.
const cgroupDir = "sys/fs/cgroup/"

// FreeMemory returns the kernel's MemAvailable in bytes, or what is left of the container's cgroup
// limit if that is less. It returns 0 only if the amount is unknown.
func FreeMemory() int64 { return freeMemory(os.DirFS("/")) }

func freeMemory(root fs.FS) int64 {
	kb, _ := readNumber(root, "proc/meminfo", "MemAvailable:")
	limit, limited := readNumber(root, cgroupDir+"memory.max", "")
	if !limited {
		return kb << 10
	}
	used, _ := readNumber(root, cgroupDir+"memory.current", "")
	// As in MemAvailable, caches that the kernel can reclaim count as free.
	for _, cache := range []string{"active_file ", "inactive_file ", "slab_reclaimable "} {
		size, _ := readNumber(root, cgroupDir+"memory.stat", cache)
		used -= size
	}
	return min(kb<<10, limit, max(1, limit-used))
}

// readNumber returns the number after prefix in the first line of a file that begins with prefix.
func readNumber(root fs.FS, path, prefix string) (n int64, ok bool) {
	text, _ := fs.ReadFile(root, path) // a missing file has no lines
	for line := range strings.Lines(string(text)) {
		if rest, found := strings.CutPrefix(line, prefix); found {
			_, err := fmt.Sscan(rest, &n)
			return n, err == nil
		}
	}
	return 0, false
}
