package restoretest

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/bytesize"
	"github.com/quorate/quorate/internal/fsutil"
	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/host"
)

// A restore test proves that a database's backups work, by restoring them into a temporary server.
// It shares its machine with live databases, so this file limits its memory and disk space.
//
// A restore test may use only memory that is promised to no database. The manager keeps writing
// that amount to a file, and the test measures its processes against it and kills them before they
// exceed it. So a database that is created or enlarged meanwhile gets its memory. A cgroup or an
// rlimit would be stricter, but the packaged manager is not allowed to set either.

const (
	checkEvery = 20 * time.Millisecond
	// grantLasts is how long a grant is valid. A stopped manager does not learn of new promises.
	grantLasts = 30 * time.Second
	// margin covers this process, and what the children allocate between two checks.
	margin      = 64 << 20
	leastMemory = 64 << 20 // below this, starting a server is pointless
	leastDisk   = 256 << 20
)

// Grant tells a running test how many bytes of memory it may use. It must be repeated regularly.
func Grant(path string, bytes int64) error {
	o := fsutil.Options{Temp: path + ".new", Durability: fsutil.SyncNothing}
	return fsutil.WriteFile(path, strconv.AppendInt(nil, bytes, 10), o)
}

// limits are what one restore may use.
type limits struct {
	grant, dir string
	keepFree   int64 // bytes on the disk, which the databases share
}

// newLimits returns the limits for a restore in dir, and the memory that is available to it now.
func newLimits(grant, dir string) (l *limits, memory int64, err error) {
	if _, known := residentMemory(os.Getpid()); !known {
		return nil, 0, notRestored("this operating system does not report the memory of processes")
	}
	l = &limits{grant: grant, dir: dir, keepFree: max(freeDisk(dir)/2, leastDisk)}
	if memory, err = l.check(0); err == nil && memory < leastMemory {
		err = shortOfMemory(memory)
	}
	return l, memory, err
}

// check returns how much memory the restore may use in total, or why it has to stop.
func (l *limits) check(used int64) (int64, error) {
	text, readErr := os.ReadFile(l.grant)
	granted, parseErr := strconv.ParseInt(string(text), 10, 64)
	info, statErr := os.Stat(l.grant)
	if readErr != nil || parseErr != nil || statErr != nil || time.Since(info.ModTime()) > grantLasts {
		return 0, notRestored("the manager stopped reporting how much memory is spare")
	}
	// Databases without a memory limit can use more than they were promised.
	memory := max(0, min(granted, used+host.FreeMemory())-margin)
	if used > memory {
		return 0, shortOfMemory(memory)
	}
	if free := freeDisk(l.dir); free < l.keepFree {
		return 0, notRestored(fmt.Sprintf("it would leave the databases less than %s of disk space", bytesize.Text(l.keepFree)))
	}
	return memory, nil
}

// watch returns a notRestored error as soon as the processes exceed a limit, or nil when ctx ends.
func (l *limits) watch(ctx context.Context, pids ...int) error {
	for {
		used := int64(0)
		for _, pid := range pids {
			bytes, _ := residentMemory(pid) // 0 if it has ended
			used += bytes
		}
		if _, err := l.check(used); err != nil {
			return err
		}
		if !retry.Sleep(ctx, checkEvery) {
			return nil
		}
	}
}

func shortOfMemory(spare int64) error {
	return notRestored(fmt.Sprintf("it does not fit into the machine's spare memory (%s)", bytesize.Text(spare)))
}

// residentMemory returns the bytes that a process has in RAM, without the pages of shared files.
func residentMemory(pid int) (bytes int64, known bool) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", pid))
	if err != nil {
		return 0, false
	}
	var size, resident, shared int64
	_, err = fmt.Sscan(string(text), &size, &resident, &shared)
	return (resident - shared) * int64(os.Getpagesize()), err == nil
}

// freeDisk returns the bytes available in a directory, or 0 if that is unknown.
func freeDisk(dir string) int64 {
	var fs syscall.Statfs_t
	if syscall.Statfs(dir, &fs) != nil {
		return 0
	}
	return int64(fs.Bavail) * int64(fs.Bsize)
}
