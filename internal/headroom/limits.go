package headroom

import (
	"errors"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/knob"
)

// This file reads the process's memory limits (ulimit -v and cgroups) and its current size from the
// operating system. Exceeding a limit can end the process, so the server uses these numbers to
// refuse requests that would not fit.

// readLimits returns the limits of this process. ok is false if some may be missing, because the
// process has run out of file descriptors.
func readLimits() (l limits, ok bool) {
	var as unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_AS, &as); err == nil && uint64(as.Cur) < math.MaxInt64 {
		l.addresses = int64(as.Cur)
	}
	if mebibytes := knob.ProcessMemory.Of64(math.MaxInt64); mebibytes < math.MaxInt64 {
		l.memory = mebibytes << 20
	}
	own, err := os.ReadFile("/proc/self/cgroup") // It exists only on Linux.
	for _, path := range limitFiles(string(own)) {
		err = errors.Join(err, l.lower(path))
		if group, ok := strings.CutSuffix(path, ".max"); ok {
			// Above this limit, the kernel stalls a process that cannot swap.
			err = errors.Join(err, l.lower(group+".high"))
		}
	}
	return l, !errors.Is(err, unix.EMFILE) && !errors.Is(err, unix.ENFILE)
}

// lower applies the memory limit in a file, if there is one.
func (l *limits) lower(path string) error {
	n, err := numbers(path)
	if len(n) > 0 && n[0] > 0 && n[0] < 1<<60 && (l.memory == 0 || n[0] < l.memory) {
		l.memory = n[0]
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
		return 0, 0 // Not Linux.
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
