package nonblock

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// Unacknowledged reports whether TCP is retransmitting data on c, and has had no acknowledgment for
// at least d. The other machine's kernel acknowledges data even while its process is busy or stopped.
func Unacknowledged(c net.Conn, d time.Duration) (yes bool) {
	inspect(c, func(fd int) {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		yes = err == nil && info.Retransmits > 0 && int64(info.Last_ack_recv) >= d.Milliseconds()
	})
	return yes
}
