//go:build !linux

package nonblock

import (
	"net"
	"time"
)

// Unacknowledged returns false, because it can inspect TCP's retransmissions only on Linux.
func Unacknowledged(net.Conn, time.Duration) bool { return false }
