package nonblock

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// Unsent reports whether c has output that the other machine has not acknowledged yet.
func Unsent(c net.Conn) (yes bool) {
	sc, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // It fails only if c is closed.
		n, err := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		yes = err == nil && n > 0
	})
	return yes
}
