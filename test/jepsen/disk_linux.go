package main

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"
)

// mountDisk gives a directory a file system of its own, in memory.
func mountDisk(dir string) error {
	return unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("size=", diskBytes))
}

// unmountDisk ends that. Other directories stay as they are.
func unmountDisk(dir string) error {
	if err := unix.Unmount(dir, unix.MNT_DETACH); !errors.Is(err, unix.EINVAL) {
		return err
	}
	return nil
}
