//go:build linux && !race

package nonblock

import (
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Most of an idle client's memory is the stack of the goroutine that waits for its input. Parking a
// connection lets that goroutine end. One goroutine then waits for all parked connections, on a
// separate epoll instance that the runtime's poller watches, and starts a new goroutine for each
// connection that becomes ready.

var lot parkingLot

// parkingLot holds the parked connections, by the number in their epoll events.
type parkingLot struct {
	once  sync.Once
	epoll int // -1 if parking is unavailable

	mu     sync.Mutex
	last   int32
	parked map[int32]*conn
}

// parking is the registration of a parked connection.
type parking struct {
	number int32
	resume func()
}

// Park calls resume on a new goroutine when c has input, is closed by either side, or has its read
// deadline set. The expiry of a deadline set before Park does not resume it. Nothing may read from
// c meanwhile. If c cannot be parked, Park returns false and never calls resume.
func Park(c net.Conn, resume func()) bool {
	q, ok := c.(*conn)
	if !ok {
		return false
	}
	if lot.once.Do(openLot); lot.epoll < 0 {
		return false
	}
	// If enter fails and leave finds nothing, another goroutine has already resumed the connection.
	return lot.enter(q, &parking{resume: resume}) || lot.leave(q) == nil
}

// enter registers c. It holds the lock throughout, so that leave cannot remove c from epoll before
// it is added. It returns false if c is closed, its deadline has passed, or epoll_ctl fails.
func (l *parkingLot) enter(c *conn, p *parking) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.last++; l.parked[l.last] != nil; {
		l.last++
	}
	p.number, l.parked[l.last] = l.last, c
	c.parking.Store(p)
	var failure error
	err := c.raw.Read(func(fd uintptr) bool {
		failure = unix.EpollCtl(l.epoll, unix.EPOLL_CTL_ADD, int(fd), &unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLRDHUP | unix.EPOLLONESHOT, Fd: p.number})
		return true
	})
	return err == nil && failure == nil
}

// leave unregisters c and returns its registration, or nil if it was not parked.
func (l *parkingLot) leave(c *conn) *parking {
	p := c.parking.Swap(nil)
	if p == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.parked, p.number)
	// Errors do not matter, because closing a socket removes it from epoll.
	_ = c.raw.Control(func(fd uintptr) { _ = unix.EpollCtl(l.epoll, unix.EPOLL_CTL_DEL, int(fd), nil) })
	return p
}

func (l *parkingLot) at(number int32) *conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.parked[number]
}

func (c *conn) unpark() {
	if p := lot.leave(c); p != nil {
		go p.resume() // The caller of Park owns this goroutine.
	}
}

// Close implements net.Conn.
func (c *conn) Close() error {
	defer c.unpark()
	return c.TCPConn.Close()
}

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	defer c.unpark()
	return c.TCPConn.SetDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error {
	defer c.unpark()
	return c.TCPConn.SetReadDeadline(t)
}

func openLot() {
	lot.epoll, lot.parked = -1, map[int32]*conn{}
	fd, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return
	}
	_ = unix.SetNonblock(fd, true) // If this fails, so does SetReadDeadline below.
	f := os.NewFile(uintptr(fd), "epoll")
	raw, err := f.SyscallConn()
	if err != nil || f.SetReadDeadline(time.Time{}) != nil { // The runtime cannot poll the file.
		_ = f.Close() // Nothing is registered yet.
		return
	}
	lot.epoll = fd
	// The goroutine runs until the process exits, because the file is never closed.
	go func() { _ = raw.Read(func(fd uintptr) bool { return wakeReady(int(fd)) }) }()
}

// wakeReady resumes the connections that are ready. It always returns false, so that RawConn.Read
// keeps waiting for events.
func wakeReady(epoll int) (done bool) {
	var events [64]unix.EpollEvent
	for {
		n, err := unix.EpollWait(epoll, events[:], 0)
		if err == unix.EINTR {
			continue
		}
		if n <= 0 {
			return false
		}
		for _, e := range events[:n] {
			if c := lot.at(e.Fd); c != nil {
				c.unpark()
			}
		}
	}
}
