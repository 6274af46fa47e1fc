package lock

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// tieToParent makes the kernel kill the child if this process dies, even together with its
// watchdog. It also adopts the child's orphans: a container's first process may never reap them,
// and their group would then appear to be alive.
func tieToParent(attr *syscall.SysProcAttr) {
	attr.Pdeathsig = syscall.SIGKILL
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // Otherwise init adopts them.
}

// foregroundGroup is tcgetpgrp. IoctlGetInt would be wrong on 64-bit big-endian processors.
func foregroundGroup(tty int) (int, error) {
	group, err := unix.IoctlGetUint32(tty, unix.TIOCGPGRP)
	return int(group), err
}
