package process

import (
	"os"
	"strconv"
	"strings"
	"syscall"
)

// Linux maps 16 pages of the executable for each one that is touched, and they all count as
// resident. That is 22 MB after startup, of which an idle server uses only a part. The process
// therefore releases them once it is mostly idle. Those that it needs fault back in from the page
// cache, in about a millisecond in total. A smaller executable would save the memory permanently,
// but half of it is runtime tables and the standard library.

// returnProgram releases the executable's resident pages. It ignores errors, which only leave pages
// resident.
func returnProgram() {
	maps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		return
	}
	program, err := os.Readlink("/proc/self/exe")
	if err != nil {
		return
	}
	for _, p := range cleanMappings(string(maps), program) {
		_, _, _ = syscall.Syscall(syscall.SYS_MADVISE, p.from, p.to-p.from, syscall.MADV_DONTNEED)
	}
}

// mapping is a part of the address space.
type mapping struct{ from, to uintptr }

// cleanMappings returns the executable's read-only mappings in /proc/self/smaps that have no
// modified pages. Being read-only is not enough: the loader may have applied relocations first, and
// releasing those pages would lose them.
func cleanMappings(smaps, program string) (found []mapping) {
	var now *mapping
	for line := range strings.Lines(smaps) {
		f := strings.Fields(line)
		if len(f) == 3 && f[0] == "Anonymous:" && f[1] == "0" && now != nil {
			found = append(found, *now)
		}
		// 00400000-00fe5000 r-xp 00000000 fe:00 1234    /usr/bin/quorate
		first, last, is := strings.Cut(f[0], "-")
		if !is || len(f) < 5 {
			continue
		}
		now = nil
		from, wrong := strconv.ParseUint(first, 16, strconv.IntSize)
		to, wrongToo := strconv.ParseUint(last, 16, strconv.IntSize)
		if wrong == nil && wrongToo == nil && strings.HasSuffix(strings.TrimSpace(line), " "+program) && (f[1] == "r-xp" || f[1] == "r--p") {
			now = &mapping{uintptr(from), uintptr(to)}
		}
	}
	return found
}
