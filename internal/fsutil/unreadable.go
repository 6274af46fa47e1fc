package fsutil

import (
	"errors"

	"golang.org/x/sys/unix"
)

// Unreadable reports whether an error means that the disk or the file system has lost a file's content.
func Unreadable(err error) bool {
	var code unix.Errno
	if !errors.As(err, &code) {
		return false
	}
	return code == unix.EIO || code == unix.EBADMSG || unix.ErrnoName(code) == "EUCLEAN" // Only Linux has the last.
}
