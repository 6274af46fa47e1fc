package lock

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// This file is the macOS part of tracking a program's descendants (its tree), which "quorate lock"
// must kill if it loses the lease under which the program runs.

// adoptOrphans does nothing, because macOS gives all orphans to process 1.
func adoptOrphans() error { return nil }

// tiedToParent returns no attributes, because macOS has no parent-death signal.
func tiedToParent() *syscall.SysProcAttr { return nil }

// childrenByParent lists all processes. An orphan counts as a child of the root if it is in the
// program's process group and is no older than the program.
func (t tree) childrenByParent() map[int][]member {
	children := map[int][]member{}
	all, _ := unix.SysctlKinfoProcSlice("kern.proc.all") // kill tries again.
	for _, p := range all {
		m := member{int(p.Proc.P_pid), int(p.Eproc.Pgid), unix.ByteSliceToString(p.Proc.P_comm[:])}
		parent, started := int(p.Eproc.Ppid), time.Unix(p.Proc.P_starttime.Unix())
		if parent == 1 && m.group == t.group && started.After(t.since) {
			parent = t.root
		}
		children[parent] = append(children[parent], m)
	}
	return children
}
