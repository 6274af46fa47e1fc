package nonblock

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// Ended reports whether the other end of c has closed it, or at least says nothing any more: those can't be told apart. What it has sent
// before may still wait to be read. On a connection without a descriptor only the connection itself can tell.
func Ended(c net.Conn) (yes bool) {
	sc, ok := c.(syscall.Conn)
	if !ok {
		simulated, ok := c.(interface{ Ended() bool })
		return ok && simulated.Ended()
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return false
	}
	err = raw.Control(func(fd uintptr) {
		p := [1]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		n, failure := unix.Poll(p[:], 0)
		yes = failure == nil && n > 0 && p[0].Revents&(unix.POLLRDHUP|unix.POLLHUP|unix.POLLERR) != 0
	})
	return yes || err != nil // that one is closed here
}
