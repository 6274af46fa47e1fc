package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/quorate/quorate/internal/descriptors"
	"github.com/quorate/quorate/internal/fsutil"
	"github.com/quorate/quorate/store/fault"
	"golang.org/x/sys/unix"
)

// WriteFile atomically and durably replaces a file that only its owner can read.
func WriteFile(path string, text []byte) error {
	return fsutil.WriteFile(path, text, fsutil.Options{
		Temp: path + ".tmp",
		Wait: true,
		BeforeRename: func() error {
			fault.Point("node: before a file gets its name")
			return nil
		},
		AfterRename: func() { fault.Point("node: after a file got its name") },
	})
}

// SyncDir makes a directory's entries durable.
func SyncDir(dir string) error { return fsutil.SyncDir(dir) }

// LockDir creates a data directory if necessary, and locks it as TakeLock does.
func LockDir(dir string) (*os.File, error) {
	if _, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return nil, fmt.Errorf("data directory: %w", err)
		}
		fault.Point("node: after its directory is made")
		if err := SyncDir(filepath.Dir(filepath.Clean(dir))); err != nil {
			return nil, fmt.Errorf("data directory: %w", err)
		}
	}
	return TakeLock(dir, os.O_CREATE|os.O_RDWR)
}

// ErrInUse means that another process has locked the data directory.
var ErrInUse = errors.New("in use by another process")

// TakeLock opens the directory's lock file with the flags in mode, and locks it exclusively without
// waiting. It returns ErrInUse if the lock is held. Closing the file releases the lock.
func TakeLock(dir string, mode int) (*os.File, error) {
	f, err := descriptors.OpenFile(filepath.Join(dir, "lock"), mode, 0o600)
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); errors.Is(err, unix.EWOULDBLOCK) {
		return nil, errors.Join(fmt.Errorf("data directory %s is %w", dir, ErrInUse), f.Close())
	} else if err != nil {
		return nil, errors.Join(fmt.Errorf("cannot lock data directory %s: %w", dir, err), f.Close())
	}
	fault.Point("node: after its lock is made")
	return f, nil
}

// KeepOwner gives everything below dir the owner and group of dir, if this process runs as root. A
// server that runs as another user can then use the files that root has created.
func KeepOwner(dir string) error {
	var st unix.Stat_t
	if os.Geteuid() != 0 {
		return nil
	}
	dir, err := filepath.EvalSymlinks(dir) // WalkDir does not follow a link, even at its root.
	if err != nil {
		return err
	}
	if err := unix.Stat(dir, &st); err != nil {
		return err
	}
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return os.Lchown(path, int(st.Uid), int(st.Gid))
	})
}
