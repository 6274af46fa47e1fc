package lock

import (
	"errors"
	"os"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// This file is the Linux part of tracking a program's descendants (its tree), which "quorate lock"
// must kill if it loses the lease under which the program runs.

// adoptOrphans keeps the descendants of this process in its tree when their parents exit.
func adoptOrphans() error {
	if self, err := procfs.Self(); err != nil || self.PID != os.Getpid() {
		return errors.New("/proc does not list this process: mount it for this PID namespace")
	}
	_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) // Only some emulators lack it.
	return nil
}

// tiedToParent makes the kernel kill a child when the thread exits that has started it.
func tiedToParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }

// childrenByParent lists all processes. Not every kernel has /proc/PID/task/TID/children.
func (tree) childrenByParent() map[int][]member {
	children := map[int][]member{}
	all, _ := procfs.AllProcs() // kill tries again.
	for _, p := range all {
		if stat, err := p.Stat(); err == nil {
			children[stat.PPID] = append(children[stat.PPID], member{p.PID, stat.PGRP, stat.Comm})
		}
	}
	return children
}
