//go:build !linux

package jobs

import "syscall"

// EndsWithParent has no effect outside Linux. If the supervisor is killed, the job exits on a
// broken pipe at its next write.
func EndsWithParent() *syscall.SysProcAttr { return nil }
