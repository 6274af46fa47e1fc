package demo

import "syscall"

// childAttributes has the kernel kill a node if the demo dies without cleaning up. The node gets
// its own process group, so that Ctrl-C reaches only the demo, which then stops the nodes.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
