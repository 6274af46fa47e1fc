//go:build linux && !race

package nonblock

import (
	"net"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A goroutine that waits for a connection keeps its stack, which is most of what an idle client costs. So a connection can be parked: its goroutine ends,
// and one for the whole process waits for all of them, with an epoll of its own that the runtime's poller watches. Whatever would have ended a read begins
// another goroutine: input, the other end's close, Close, and a deadline.

var lot parkingLot

// parkingLot has the parked connections.
type parkingLot struct {
	once  sync.Once
	epoll int // -1: there is none

	mu     sync.Mutex
	last   int32
	parked map[int32]*conn
}

// parking is a connection's stay there.
type parking struct {
	number int32
	resume func()
}

// Park has resume called in a goroutine of its own when a read of c would return, also because a deadline is set. False: that can't be done for c, and
// resume isn't called. Nobody may read meanwhile.
func Park(c net.Conn, resume func()) bool {
	q, ok := c.(*conn)
	if !ok {
		return false
	}
	if lot.once.Do(openLot); lot.epoll < 0 {
		return false
	}
	return lot.enter(q, &parking{resume: resume}) || lot.leave(q) == nil // or somebody else has resumed it
}

// enter has the lock all the time, so that a connection isn't taken out before it is in. False: it was closed, or its deadline has come.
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

// leave takes a connection out, and returns its stay if it was parked.
func (l *parkingLot) leave(c *conn) *parking {
	p := c.parking.Swap(nil)
	if p == nil {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.parked, p.number)
	_ = c.raw.Control(func(fd uintptr) { _ = unix.EpollCtl(l.epoll, unix.EPOLL_CTL_DEL, int(fd), nil) }) // one that is closed is out
	return p
}

func (l *parkingLot) at(number int32) *conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.parked[number]
}

func (c *conn) unpark() {
	if p := lot.leave(c); p != nil {
		go p.resume() // owned by who has parked it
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
	_ = unix.SetNonblock(fd, true) // else it has no deadline, below
	f := os.NewFile(uintptr(fd), "epoll")
	raw, err := f.SyscallConn()
	if err != nil || f.SetReadDeadline(time.Time{}) != nil { // the runtime's poller doesn't take it
		_ = f.Close() // nothing is in it
		return
	}
	lot.epoll = fd
	// Owned by the process, with which it ends: nobody closes the file.
	go func() { _ = raw.Read(func(fd uintptr) bool { return wakeReady(int(fd)) }) }()
}

// wakeReady resumes the connections that have something to read. It never is through.
func wakeReady(epoll int) (through bool) {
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
