package aio

import (
	"runtime"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// This file wraps Linux's native asynchronous I/O (io_submit), which starts several reads or writes
// with one system call. Unlike io_uring, it is available in restricted containers.

// Call is one I/O request: struct iocb of linux/aio_abi.h, in its little-endian layout. Unused
// fields are blank.
type Call struct {
	Data      uint64 // returned in Event.Data
	_         uint32
	Flags     uint32 // RWF_NOWAIT ...
	Op        uint16
	_         int16
	FD        uint32
	Buf       uint64 // an address; the memory must stay alive and must not move
	Bytes     uint64
	Offset    int64
	_         uint64
	flags     uint32
	resultsFD uint32
}

// The values of Call.Op.
const (
	Read  = 0
	Write = 1
)

// Notify makes the kernel increment an eventfd whenever the call completes.
func (c *Call) Notify(eventfd int) { c.flags, c.resultsFD = 1, uint32(eventfd) }

// Event is the completion of a call: struct io_event.
type Event struct {
	Data, object uint64
	Result       int64 // bytes, or a negative error number
	_            int64
}

// Context is a kernel AIO context. One goroutine at a time may use it. It must not be copied.
type Context struct {
	ring *ring
}

// ring is the header of struct aio_ring, the kernel's completion ring. The events follow it in
// memory.
type ring struct {
	_          uint32
	count      uint32 // capacity in events
	head       uint32 // index of the next event to read
	tail       uint32 // index after the last event
	magic      uint32
	_          uint32
	incompat   uint32 // incompat_features; the ring is readable only if this is zero
	headerSize uint32
}

const ringMagic = 0xa10a10a1

// Open creates a context for n calls in flight. fs.aio-max-nr limits the total over all processes.
func (c *Context) Open(n int) error {
	if !littleEndian {
		return unix.ENOSYS
	}
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, uintptr(n), uintptr(unsafe.Pointer(&c.ring)), 0); errno != 0 {
		return errno
	}
	return nil
}

var littleEndian = func() bool { n := uint16(1); return *(*byte)(unsafe.Pointer(&n)) == 1 }()

// Close waits for the calls in flight, and destroys the context.
func (c *Context) Close() {
	_, _, _ = unix.Syscall(unix.SYS_IO_DESTROY, uintptr(unsafe.Pointer(c.ring)), 0, 0)
	c.ring = nil
}

// Submit submits calls in order, and returns how many the kernel has accepted. It does not notify
// Go's scheduler, so the calls must not block.
func (c *Context) Submit(calls []*Call) int {
	n, _, errno := unix.RawSyscall(unix.SYS_IO_SUBMIT, uintptr(unsafe.Pointer(c.ring)), uintptr(len(calls)), uintptr(unsafe.Pointer(unsafe.SliceData(calls))))
	if errno != 0 {
		return 0
	}
	return int(n)
}

// SubmitToFile is like Submit, but notifies Go's scheduler. On a frozen file system, the kernel
// waits despite RWF_NOWAIT. Without the notification, the next garbage collection would stop all
// goroutines and then wait for this one. The notification wakes the runtime's monitor, which costs
// about a tenth of the CPU time of a small write.
func (c *Context) SubmitToFile(calls []*Call) int {
	n, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, uintptr(unsafe.Pointer(c.ring)), uintptr(len(calls)), uintptr(unsafe.Pointer(unsafe.SliceData(calls))))
	if errno != 0 {
		return 0
	}
	return int(n)
}

// Ended stores completions in events, and returns their number. With wait, it blocks until events
// is full or io_getevents fails.
func (c *Context) Ended(events []Event, wait bool) int {
	n := c.readRing(events)
	for n < len(events) {
		rest := events[n:]
		var now unix.Timespec
		timeout, least, call := unsafe.Pointer(&now), 0, unix.RawSyscall6
		if wait {
			timeout, least, call = nil, len(rest), unix.Syscall6
		}
		k, _, errno := call(unix.SYS_IO_GETEVENTS, uintptr(unsafe.Pointer(c.ring)), uintptr(least), uintptr(len(rest)), uintptr(unsafe.Pointer(unsafe.SliceData(rest))), uintptr(timeout), 0)
		runtime.KeepAlive(&now)
		if errno == unix.EINTR {
			continue
		}
		if errno == 0 {
			n += int(k)
		}
		if !wait || errno != 0 {
			break
		}
	}
	return n
}

// readRing reads completions directly from the ring, as other libraries do, to save a system call.
func (c *Context) readRing(events []Event) (n int) {
	r := c.ring
	if r.magic != ringMagic || r.incompat != 0 || uintptr(r.headerSize) != unsafe.Sizeof(*r) {
		return 0
	}
	all := unsafe.Slice((*Event)(unsafe.Add(unsafe.Pointer(r), r.headerSize)), r.count)
	head, tail := r.head, atomic.LoadUint32(&r.tail)
	for ; n < len(events) && head != tail; n++ {
		events[n] = all[head]
		if head++; head == r.count {
			head = 0
		}
	}
	atomic.StoreUint32(&r.head, head)
	return n
}
