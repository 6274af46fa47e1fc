//go:build !linux

package demo

import "syscall"

// childAttributes leaves a node in the demo's process group. Without a parent-death signal, that
// is the only way for a signal that kills the demo to reach the nodes too.
func childAttributes() *syscall.SysProcAttr { return nil }
