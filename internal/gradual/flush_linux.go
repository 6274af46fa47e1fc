package gradual

import (
	"os"

	"golang.org/x/sys/unix"
)

// flush writes what the page cache has of f, and waits. Unlike a sync it writes no metadata and
// doesn't empty the disk's own cache, for which others' syncs would have to wait.
func flush(f *os.File) error {
	raw, err := f.SyscallConn()
	if err != nil {
		return err
	}
	const all = unix.SYNC_FILE_RANGE_WAIT_BEFORE | unix.SYNC_FILE_RANGE_WRITE | unix.SYNC_FILE_RANGE_WAIT_AFTER
	cerr := raw.Control(func(fd uintptr) {
		err = unix.SyncFileRange(int(fd), 0, 0, all)
		// The file is rarely read, and would take as much memory as the data. This is only advice.
		_ = unix.Fadvise(int(fd), 0, 0, unix.FADV_DONTNEED)
	})
	if err == unix.ESPIPE || err == unix.ENOSYS || err == unix.EINVAL {
		err = nil // it is only a favour to others
	}
	if cerr != nil {
		return os.ErrClosed
	}
	return err
}

// unreachable reports whether f has no name and no other descriptor, which would prevent a write lease.
func unreachable(f *os.File) bool {
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil || st.Nlink > 0 {
		return false
	}
	_, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_WRLCK)
	if err == nil {
		_, err = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK)
	}
	return err == nil
}
