package jobs

import "syscall"

// EndsWithParent has the system kill a process whose parent was killed.
func EndsWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
