package nonblock

import (
	"io"
	"net"
	"os"
	"syscall"
)

// tryReader is a connection above another, such as one with TLS, that knows by itself how to read without waiting.
type tryReader interface {
	TryRead(b []byte) (int, error)
}

// tryRead is TryRead for any connection. On one without a descriptor nothing has ever arrived.
func tryRead(c net.Conn, b []byte) (n int, err error) {
	sc, ok := c.(syscall.Conn)
	if !ok || len(b) == 0 {
		return 0, nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return 0, err
	}
	var failure error
	err = raw.Read(func(fd uintptr) bool {
		for {
			if n, failure = syscall.Read(int(fd), b); failure != syscall.EINTR {
				return true
			}
		}
	})
	switch {
	case err != nil:
		return 0, err
	case failure == syscall.EAGAIN:
		return 0, nil
	case failure != nil:
		return 0, &net.OpError{Op: "read", Net: c.LocalAddr().Network(), Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError("read", failure)}
	case n == 0:
		return 0, io.EOF
	}
	return n, nil
}

// TryWrite writes what the socket takes at once, maybe nothing. Deadlines don't matter to it.
func TryWrite(c net.Conn, b []byte) (n int, err error) {
	sc, ok := c.(syscall.Conn)
	if !ok || len(b) == 0 {
		return 0, nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return 0, err
	}
	var failure error
	if err = raw.Control(func(fd uintptr) { n, failure = syscall.Write(int(fd), b) }); err != nil {
		return 0, err
	}
	if failure == syscall.EAGAIN || failure == syscall.EINTR {
		failure = nil
	}
	return max(n, 0), failure
}

// Await waits until something can be read from c, or its end or an error, and reads nothing. On a connection without a descriptor it
// doesn't wait.
func Await(c net.Conn) error {
	sc, ok := c.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Read(func(fd uintptr) bool {
		var b [1]byte
		for {
			_, _, failure := syscall.Recvfrom(int(fd), b[:], syscall.MSG_PEEK)
			if failure != syscall.EINTR {
				return failure != syscall.EAGAIN
			}
		}
	})
}

// Arrived reports whether something that has arrived on c waits to be read.
func Arrived(c net.Conn) (yes bool) {
	inspect(c, func(fd int) {
		var b [1]byte
		n, _, failure := syscall.Recvfrom(fd, b[:], syscall.MSG_PEEK) // the socket doesn't block
		yes = failure == nil && n > 0
	})
	return yes
}

// First returns the first byte that has arrived on c and waits to be read, 0 if none does.
func First(c net.Conn) byte {
	var b [1]byte
	n := 0
	inspect(c, func(fd int) { n, _, _ = syscall.Recvfrom(fd, b[:], syscall.MSG_PEEK) }) // the socket doesn't block
	if n < 1 {
		return 0
	}
	return b[0]
}
