//go:build !linux

package nonblock

import (
	"net"
	"syscall"
)

// Ended reports whether the peer has closed c. On this platform, it detects that only after all
// input has been read. For a connection without a descriptor, it calls the connection's own Ended
// method, if any.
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
		var b [1]byte
		n, _, failure := syscall.Recvfrom(int(fd), b[:], syscall.MSG_PEEK) // the socket doesn't block
		yes = failure == nil && n == 0 || failure != nil && failure != syscall.EAGAIN && failure != syscall.EINTR
	})
	return yes || err != nil
}
