//go:build linux && !race

package nonblock

import (
	"net"
	"runtime"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/aio"
)

// This file batches the socket reads and writes of several clients into one io_submit. Entering the
// kernel takes a microsecond on some virtual machines, where one read and one write are two thirds
// of the cost of a GET. With 25 sockets in a batch, a write there takes 1.4 µs instead of 3.0, and
// a read 0.35 instead of 1.4.
//
// A goroutine queues its call and yields, so that other runnable goroutines can queue theirs. The
// first one to run again submits the whole queue. There is no timer or minimum size: a single call
// is made at once, as an ordinary system call.
//
// A reply may therefore wait for another client's slow command. The same happens in Redis, which
// replies after it has run the commands of all ready clients.
//
// A goroutine that finds a queue locked tries the next, and makes its call directly if all are
// locked. With a single queue, two processors serve 15% fewer GETs.

const (
	maxQueueCalls = 64        // calls in one queue
	maxQueueBytes = quick / 2 // total size of their buffers
	maxYields     = 20        // yields before a waiter blocks on the queue's lock
)

// A queue collects the calls for one batch.
type queue struct {
	mu      sync.Mutex // Held during submission, which is brief.
	waiting [maxQueueCalls]*half
	n       int
	bytes   int

	context  aio.Context
	state    contextState
	calls    [maxQueueCalls]aio.Call
	pointers [maxQueueCalls]*aio.Call
	events   [maxQueueCalls]aio.Event
}

type contextState uint8

const (
	unopened contextState = iota
	opened
	denied // AIO is unavailable, at least for sockets. It is not tried again.
)

// queues are few, because all processes of a machine share the limit fs.aio-max-nr.
var queues [4]queue

// Together is like Conn, but batches short reads and writes with those of other such connections.
// Use it where many connections are served alike.
func Together(c net.Conn) net.Conn {
	c = Conn(c)
	if q, ok := c.(*conn); ok && q.in.alone == nil { // Otherwise it batches already.
		q.in.enableBatching(aio.Read)
		q.out.enableBatching(aio.Write)
	}
	return c
}

// enableBatching replaces h.try with a version that queues the call. h.alone keeps the original.
func (h *half) enableBatching(op uint16) {
	h.op, h.alone = op, h.try
	h.try = func(fd uintptr) bool {
		if h.once || h.len > maxQueueBytes {
			return h.alone(fd)
		}
		h.fd = fd // It stays open until this function returns.
		h.done.Store(false)
		if q := h.join(); q != nil {
			h.wait(q)
		} else {
			h.alone(fd)
		}
		return h.errno != unix.EAGAIN
	}
}

// join adds the call to a queue and returns that queue, or nil if all are locked.
func (h *half) join() *queue {
	for i := range queues {
		q := &queues[i]
		if !q.mu.TryLock() {
			continue
		}
		if q.n == maxQueueCalls || q.bytes+h.len > maxQueueBytes {
			q.submit()
		}
		q.waiting[q.n] = h
		q.n++
		q.bytes += h.len
		q.mu.Unlock()
		return q
	}
	return nil
}

// wait returns once the call is done. It submits the queue unless another goroutine does so first.
func (h *half) wait(q *queue) {
	runtime.Gosched()
	for tries := 0; !h.done.Load(); tries++ {
		if tries == maxYields {
			q.mu.Lock()
		} else if !q.mu.TryLock() {
			runtime.Gosched() // A submission takes less time than sleeping on the lock.
			continue
		}
		if !h.done.Load() {
			q.submit()
		}
		q.mu.Unlock()
	}
}

// submit makes all queued calls, individually if AIO does not take them. The caller holds q.mu.
func (q *queue) submit() {
	waiting, made := q.waiting[:q.n], 0
	if len(waiting) > 1 && q.ready() {
		made = q.submitAIO(waiting)
	}
	for i, h := range waiting {
		if i >= made || notForSockets(h.errno) {
			h.alone(h.fd)
		}
		h.done.Store(true)
	}
	clear(waiting)
	q.n, q.bytes = 0, 0
}

// submitAIO submits the calls in order, waits for them, and returns how many the kernel has
// accepted.
func (q *queue) submitAIO(waiting []*half) int {
	for i, h := range waiting {
		c := &q.calls[i]
		c.Op, c.FD, c.Buf, c.Bytes = h.op, uint32(h.fd), uint64(uintptr(h.at)), uint64(h.len)
		h.n, h.errno = 0, unix.EIO // The result if no completion arrives.
	}
	made := q.context.Submit(q.pointers[:len(waiting)])
	ended := q.events[:q.context.Ended(q.events[:made], true)]
	works := len(ended) == made
	for _, e := range ended {
		h := waiting[e.Data]
		h.n, h.errno = int(max(e.Result, 0)), unix.Errno(max(-e.Result, 0))
		works = works && !notForSockets(h.errno)
	}
	if !works {
		q.context.Close() // Leftover completions must not be matched to later calls.
		q.state = denied
	}
	return made
}

// notForSockets reports whether errno means that the kernel, or a sandbox that emulates it,
// supports AIO only for files.
func notForSockets(errno unix.Errno) bool {
	return errno == unix.ESPIPE || errno == unix.EINVAL || errno == unix.EOPNOTSUPP || errno == unix.ENOSYS
}

// ready opens the queue's AIO context on first use, and reports whether it is usable.
func (q *queue) ready() bool {
	if q.state == unopened {
		q.state = opened
		if q.context.Open(maxQueueCalls) != nil {
			q.state = denied
		}
		for i := range q.calls {
			q.calls[i].Data, q.pointers[i] = uint64(i), &q.calls[i]
		}
	}
	return q.state == opened
}
