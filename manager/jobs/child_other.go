//go:build !linux

package jobs

import "syscall"

// EndsWithParent does nothing here: a process whose supervisor was killed ends when it writes next.
func EndsWithParent() *syscall.SysProcAttr { return nil }
