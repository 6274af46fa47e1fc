package nonblock

import (
	"net"

	"golang.org/x/sys/unix"
)

// Unsent reports whether c has output that the other machine has not acknowledged yet.
func Unsent(c net.Conn) (yes bool) {
	inspect(c, func(fd int) {
		n, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ)
		yes = err == nil && n > 0
	})
	return yes
}
