package nonblock

import (
	"net"
	"syscall"
)

// inspect calls f with the descriptor of c, unless c has none or is closed. f must not block.
func inspect(c net.Conn, f func(fd int)) {
	sc, ok := c.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := sc.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { f(int(fd)) }) // It fails only if c is closed.
	}
}
