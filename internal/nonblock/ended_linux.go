package nonblock

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// Ended reports whether the peer has closed c or shut down its sending side, which TCP cannot
// distinguish. Earlier input may still be unread. For a connection without a descriptor, it calls
// the connection's own Ended method, if any.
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
	return yes || err != nil // Control fails if c was closed locally.
}
