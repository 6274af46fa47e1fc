package jobs

import "syscall"

// EndsWithParent returns attributes that make the kernel kill a child process when its parent dies.
func EndsWithParent() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
