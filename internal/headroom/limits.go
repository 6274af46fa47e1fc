package headroom

import (
	"errors"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/knob"
)

// This file reads the process's memory limits and its current size from the operating system.
// Exceeding a limit can end the process, so the server uses these numbers to refuse requests that
// would not fit. The machine's memory is a limit too, so there always is one.

// Source says where a limit comes from. INFO shows the text.
type Source string

// The sources of limits.
const (
	Machine   Source = "machine"
	Cgroup    Source = "cgroup"
	Ulimit    Source = "ulimit"
	Directive Source = "config"
)

// limits holds the process's memory limits in bytes. Zero means that the limit does not apply.
type limits struct {
	addresses int64  // ulimit -v, which also counts unused address space.
	memory    int64  // The lowest limit on resident memory.
	source    Source // Of memory.
}

// lowest returns the limit that is reached first.
func (l *limits) lowest() (int64, Source) {
	if l.addresses > 0 && (l.memory == 0 || l.addresses < l.memory) {
		return l.addresses, Ulimit
	}
	return l.memory, l.source
}

// smallReserve is the reserve under small limits, because unchecked allocations do not shrink with
// them.
const smallReserve = 8 * Asking

// reserve returns the bytes kept free for small allocations, stacks and the garbage collector.
func (l *limits) reserve() int64 {
	least, _ := l.lowest()
	return max(least/16, min(least/8, smallReserve))
}

// configured is the argument of the last call of Configure.
var configured atomic.Int64

// leastConfigured keeps a mistaken limit, such as one without its unit, from stopping the server.
const leastConfigured = 128 << 20

// readLimits returns the limits of this process, and the bytes that the machine can still provide.
// ok is false if some may be missing, because the process has run out of file descriptors.
func readLimits() (l limits, available int64, ok bool) {
	var as unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &as); err == nil && uint64(as.Cur) < math.MaxInt64 {
		l.addresses = int64(as.Cur)
	}
	total, available, err := readMachine(os.DirFS("/"))
	l.lower(total, Machine)
	if mebibytes := knob.ProcessMemory.Of64(math.MaxInt64); mebibytes < math.MaxInt64 {
		l.lower(mebibytes<<20, Directive)
	}
	if bytes := configured.Load(); bytes > 0 {
		l.lower(max(bytes, leastConfigured), Directive)
	}
	own, ownErr := os.ReadFile("/proc/self/cgroup") // It exists only on Linux.
	err = errors.Join(err, ownErr)
	for _, path := range limitFiles(string(own)) {
		err = errors.Join(err, l.lowerToFile(path))
		if group, ok := strings.CutSuffix(path, ".max"); ok {
			// Above this limit, the kernel stalls a process that cannot swap.
			err = errors.Join(err, l.lowerToFile(group+".high"))
		}
	}
	return l, available, !errors.Is(err, unix.EMFILE) && !errors.Is(err, unix.ENFILE)
}

// lower applies a limit on resident memory, unless it is zero.
func (l *limits) lower(bytes int64, source Source) {
	if bytes > 0 && (l.memory == 0 || bytes < l.memory) {
		l.memory, l.source = bytes, source
	}
}

// lowerToFile applies the limit in a file of a cgroup, if there is one.
func (l *limits) lowerToFile(path string) error {
	n, err := numbers(path)
	if len(n) > 0 {
		l.lower(n[0], Cgroup)
	}
	return err
}

// limitFiles returns the files that may hold memory limits, given the content of /proc/self/cgroup.
// They cover the process's cgroup, where systemd sets MemoryMax, and all its ancestors, in cgroup
// v2 and v1. A container sees its own cgroup as the root.
func limitFiles(own string) (paths []string) {
	const root = "/sys/fs/cgroup"
	add := func(base, group, file string) {
		for at := path.Clean("/" + group); ; at = path.Dir(at) {
			paths = append(paths, path.Join(base, at, file))
			if at == "/" {
				return
			}
		}
	}
	for line := range strings.Lines(own) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		switch {
		case len(fields) < 3:
		case fields[0] == "0" && fields[1] == "":
			add(root, fields[2], "memory.max")
		case slices.Contains(strings.Split(fields[1], ","), "memory"):
			add(root+"/memory", fields[2], "memory.limit_in_bytes")
		}
	}
	return append(paths, root+"/memory.max", root+"/memory/memory.limit_in_bytes")
}

// pages returns the process's virtual size, and its resident size without file-backed pages, in
// bytes.
func pages() (size, resident int64) {
	n, _ := numbers("/proc/self/statm")
	if len(n) < 3 {
		return 0, runtimeBytes() // Only Linux has the file, and slabs outside the heap.
	}
	page := int64(os.Getpagesize())
	return n[0] * page, (n[1] - n[2]) * page
}

// numbers returns the leading integers of a file in /proc or /sys.
func numbers(path string) (all []int64, _ error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	for word := range strings.FieldsSeq(string(text)) {
		n, err := strconv.ParseInt(word, 10, 64)
		if err != nil {
			break // "max"
		}
		all = append(all, n)
	}
	return all, nil
}
