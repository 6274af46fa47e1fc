//go:build !linux

package nonblock

import "net"

// Unsent returns false, because it can inspect a socket's output only on Linux.
func Unsent(net.Conn) bool { return false }
