//go:build !linux

package lock

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// tieToParent does nothing, so only the watchdog notices if this process dies.
func tieToParent(*syscall.SysProcAttr) {}

// foregroundGroup is tcgetpgrp.
func foregroundGroup(tty int) (int, error) { return unix.IoctlGetInt(tty, unix.TIOCGPGRP) }
