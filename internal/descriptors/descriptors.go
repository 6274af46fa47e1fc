// Package descriptors reserves file descriptors for a node's essential work: log segments,
// snapshots and connections to other nodes. Without the reserve, too many clients could force the
// node to stop.
//
// The kernel always assigns the lowest free number. It is therefore enough to reject clients whose
// descriptor is near the limit ([ForClient]); nothing has to count the open files. [Open] and the
// other wrappers of package os wait during a shortage instead of failing.
package descriptors

import (
	"errors"
	"math"
	"net"

	"golang.org/x/sys/unix"
)

// reserved is how many numbers below the limit are not for clients, or a quarter of the
// limit if that is less.
const reserved = 64

// limit returns how many descriptors the process may have open.
func limit() int {
	var l unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &l); err != nil {
		return math.MaxInt32 // nothing is known about a limit
	}
	return int(min(l.Cur, math.MaxInt32))
}

func reserve(limit int) int { return min(reserved, limit/4) }

// ForClient reports whether a client may keep the descriptor that it has got.
func ForClient(fd int) bool {
	n := limit()
	return fd < n-reserve(n)
}

// Missing returns how many descriptors clients should give back because the node has needed more than half
// of its reserve; mostly 0.
func Missing() int {
	n := limit()
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	switch {
	case errors.Is(err, unix.EMFILE):
		return reserve(n)
	case err != nil:
		return 0 // it says nothing about this process
	}
	_ = unix.Close(fd) // nothing was written to it
	if free := n - fd; free < reserve(n)/2 {
		return reserve(n) - free
	}
	return 0
}

// Guard returns l with connections refused while descriptors are Missing: for others than clients.
func Guard(l net.Listener) net.Listener { return guard{l} }

type guard struct{ net.Listener }

// Accept implements net.Listener.
func (g guard) Accept() (net.Conn, error) {
	for {
		c, err := g.Listener.Accept()
		if err != nil || Missing() == 0 {
			return c, err
		}
		_ = c.Close() // nothing was sent
	}
}
