//go:build linux && !race

package nonblock

import (
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// quick is how many bytes are moved without notifying the scheduler: the entry of many clients'
// long pipelines, a tenth of a millisecond or two. Of more it must be notified: it looks at no
// other socket while one who never has to wait goes on, and with a single processor nobody else
// runs.
const quick = 512 << 10

// vectors is how many pieces one system call writes at the most.
const vectors = 64

// Conn returns c with quick reads and writes if it is a TCP connection, else c.
func Conn(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	q := &conn{TCPConn: tcp, raw: raw}
	q.in.try, q.out.try = q.in.transfer(unix.SYS_READ), q.out.transfer(unix.SYS_WRITE)
	return q
}

// WriteBuffers writes all pieces to c and consumes them, a connection of Conn with as few
// system calls as the pieces allow.
func WriteBuffers(c net.Conn, b *net.Buffers) error {
	if q, ok := c.(*conn); ok {
		return q.writev(b)
	}
	_, err := b.WriteTo(c)
	return err
}

// conn is a TCP connection. It is as safe for concurrent use as any.
type conn struct {
	*net.TCPConn
	raw     syscall.RawConn
	in, out half
	pieces  *pieces                 // nil before the first WriteBuffers; guarded by out.mu
	parking atomic.Pointer[parking] // nil: it isn't parked
}

// half is one direction.
type half struct {
	mu    sync.Mutex
	at    unsafe.Pointer // the second argument of the call
	len   int            // the third
	n     int
	errno syscall.Errno
	once  bool                  // the socket isn't waited for: errno may be EAGAIN
	try   func(fd uintptr) bool // made once: it would be allocated for each call

	// For Together.
	alone func(fd uintptr) bool // what try was
	op    uint16
	fd    uintptr
	done  atomic.Bool // the call has been made
}

// pieces are what one call of writev takes.
type pieces struct {
	vecs [vectors]unix.Iovec
	try  func(fd uintptr) bool
}

// transfer returns what is called until it returns true, when the socket is ready.
func (h *half) transfer(call uintptr) func(fd uintptr) bool {
	return func(fd uintptr) bool {
		for {
			n, _, errno := unix.RawSyscall(call, fd, uintptr(h.at), uintptr(h.len))
			switch errno {
			case unix.EINTR:
				continue
			case unix.EAGAIN:
				h.n, h.errno = 0, errno
				return h.once
			case 0:
				h.n, h.errno = int(n), 0
			default:
				h.n, h.errno = 0, errno
			}
			return true
		}
	}
}

// TryRead reads what has arrived on c. It doesn't wait: if nothing has, it returns 0 and no error.
func TryRead(c net.Conn, b []byte) (int, error) {
	if q, ok := c.(*conn); ok && len(b) > 0 {
		return q.read(b[:min(len(b), quick)], true)
	}
	if t, ok := c.(tryReader); ok {
		return t.TryRead(b)
	}
	return tryRead(c, b)
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	if len(b) == 0 || len(b) > quick {
		return c.TCPConn.Read(b)
	}
	return c.read(b, false)
}

// read makes one system call for b, which isn't empty, when the socket has something or, with
// once, at once.
func (c *conn) read(b []byte, once bool) (int, error) {
	h := &c.in
	h.mu.Lock()
	defer h.mu.Unlock()
	h.at, h.len, h.once = unsafe.Pointer(unsafe.SliceData(b)), len(b), once
	err := c.raw.Read(h.try)
	h.at = nil
	switch {
	case err != nil:
		return 0, err
	case h.errno == unix.EAGAIN:
		return 0, nil
	case h.errno != 0:
		return 0, c.failed("read", h.errno)
	case h.n == 0:
		return 0, io.EOF
	}
	return h.n, nil
}

// Write implements net.Conn.
func (c *conn) Write(b []byte) (n int, err error) {
	if len(b) > quick {
		return c.TCPConn.Write(b)
	}
	h := &c.out
	h.mu.Lock()
	defer h.mu.Unlock()
	for n < len(b) {
		m, err := c.writeLocked(unsafe.Pointer(&b[n]), len(b)-n, h.try)
		if err != nil {
			return n, err
		}
		n += m
	}
	return n, nil
}

// writeLocked makes one system call for out, whose lock the caller has.
func (c *conn) writeLocked(at unsafe.Pointer, n int, try func(fd uintptr) bool) (int, error) {
	h := &c.out
	h.at, h.len = at, n
	err := c.raw.Write(try)
	h.at = nil
	if err == nil && h.errno != 0 {
		err = c.failed("write", h.errno)
	}
	return h.n, err
}

// writev writes and consumes all pieces; see WriteBuffers.
func (c *conn) writev(b *net.Buffers) error {
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	if c.pieces == nil {
		c.pieces = &pieces{try: c.out.transfer(unix.SYS_WRITEV)}
	}
	vecs := &c.pieces.vecs
	defer clear(vecs[:])
	for {
		k, size := 0, 0
		for ; k < min(len(*b), vectors) && size < quick; k++ {
			p := (*b)[k]
			p = p[:min(len(p), quick-size)]
			vecs[k].Base = unsafe.SliceData(p)
			vecs[k].SetLen(len(p))
			size += len(p)
		}
		if k == 0 {
			return nil
		}
		n, err := c.writeLocked(unsafe.Pointer(vecs), k, c.pieces.try)
		if err != nil {
			return err
		}
		for len(*b) > 0 && n >= len((*b)[0]) {
			n -= len((*b)[0])
			(*b)[0] = nil
			*b = (*b)[1:]
		}
		if n > 0 {
			(*b)[0] = (*b)[0][n:]
		}
	}
}

func (c *conn) failed(op string, errno syscall.Errno) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError(op, errno)}
}
