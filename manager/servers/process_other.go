//go:build !linux

package servers

import "syscall"

// runs reports whether a process exists that this user may signal. Without /proc, it cannot detect
// PID reuse.
func runs(pid int, _ string) bool { return syscall.Kill(pid, 0) == nil }

// runsWhat returns known, the expected executable, because there is no /proc to report the real
// one.
func runsWhat(_ int, known string) string { return known }
