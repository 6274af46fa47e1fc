package lock

import (
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// This file finds and signals the processes of the program that "quorate lock" runs, so that they
// do not keep working after its lease has ended. The program shares the caller's process group, so
// killing that group would kill the caller too. Its processes are found by ancestry instead.

// scanInterval is the pause between two searches for processes that should be gone.
const scanInterval = 20 * time.Millisecond

// A tree is the set of descendants of a process, which has called adoptOrphans.
type tree struct {
	root   int
	group  int          // The process group in which the program starts.
	since  time.Time    // When the program starts.
	spares *atomic.Bool // If set, processes outside the caller's session are not members.
}

// A member is a process in a tree.
type member struct {
	pid, group int
	name       string
}

// newTree returns the tree below root. Call it just before the program starts.
func newTree(root int) tree { return tree{root, syscall.Getpgrp(), time.Now(), new(atomic.Bool)} }

// members lists parents before their children. If signals are sent in that order, a script cannot
// react to the death of one command by starting the next.
func (t tree) members() []member {
	children := t.childrenByParent()
	found := []member{{pid: t.root}}
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i].pid]...)
		delete(children, found[i].pid) // IDs that are reused during the scan could form a cycle.
	}
	return slices.DeleteFunc(found[1:], func(m member) bool { return t.spares.Load() && m.isDaemon() })
}

func (m member) isDaemon() bool {
	own, _ := unix.Getsid(0) // It cannot fail for this process.
	session, err := unix.Getsid(m.pid)
	return err == nil && session != own
}

// signal sends the signals to every member.
func (t tree) signal(signals ...syscall.Signal) {
	for _, m := range t.members() {
		for _, sig := range signals {
			_ = syscall.Kill(m.pid, sig) // The callers notice survivors.
		}
	}
}

// kill sends SIGKILL until gone is closed, because a member can fork during a scan. It reports
// whether that happened within killTimeout.
func (t tree) kill(gone <-chan struct{}) bool {
	for began := time.Now(); time.Since(began) < killTimeout; {
		t.signal(syscall.SIGKILL)
		select {
		case <-gone:
			return true
		case <-time.After(scanInterval):
		}
	}
	return false
}

// reap calls exited for each child that ends, and returns when the tree is empty. Only the root
// process can call it.
func (t tree) reap(exited func(pid int, status syscall.WaitStatus)) {
	for {
		var status syscall.WaitStatus
		switch pid, err := syscall.Wait4(-1, &status, 0, nil); {
		case err == nil:
			exited(pid, status)
		case err == syscall.ECHILD && len(t.members()) == 0:
			return
		default:
			time.Sleep(scanInterval)
		}
	}
}
