package process

import (
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// CheckDataFiles verifies that the server can read and write the files in the data directory.
// Without it, a server started as the wrong user would fail later, at an arbitrary file. Symbolic
// links, such as to another disk, are allowed if their targets exist.
func CheckDataFiles(dir string) error {
	top, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil // It does not exist yet, or opening it will report the error.
	}
	return filepath.WalkDir(top, func(path string, entry fs.DirEntry, err error) error {
		name := filepath.Base(path)
		switch {
		case os.IsNotExist(err):
			return nil // removed meanwhile
		case path != top && (name == "lost+found" || name[0] == '.'):
			if entry != nil && entry.IsDir() {
				return fs.SkipDir // It belongs to the file system.
			}
			return nil
		case err != nil:
			return accessError(path, err)
		}
		isDir := entry.IsDir()
		if entry.Type()&fs.ModeSymlink != 0 {
			target, err := os.Stat(path)
			if err != nil {
				return fmt.Errorf("%s is a symbolic link to an unusable target: %w", path, err)
			}
			isDir = target.IsDir()
		}
		mode := uint32(unix.R_OK | unix.W_OK)
		if isDir {
			mode |= unix.X_OK
		}
		if err := unix.Access(path, mode); err != nil && !os.IsNotExist(err) {
			return accessError(path, err)
		}
		return nil
	})
}

// accessError explains why the server cannot access a file. Usually the server was once run as
// another user, such as root.
func accessError(path string, err error) error {
	info, statErr := os.Stat(path)
	if statErr != nil {
		return err
	}
	own := os.Geteuid()
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || int(stat.Uid) == own {
		return fmt.Errorf("the server can't read and write %s: %w", path, err)
	}
	return fmt.Errorf("%s belongs to %s, but the server runs as %s: start it as that user, or change the owner of the whole directory with chown -R",
		path, userName(int(stat.Uid)), userName(own))
}

func userName(id int) string {
	number := strconv.Itoa(id)
	if u, err := user.LookupId(number); err == nil {
		return u.Username
	}
	return "user " + number
}
