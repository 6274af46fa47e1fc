package aio

import (
	"runtime"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Call is struct iocb of linux/aio_abi.h on little-endian machines; what isn't used has no name.
type Call struct {
	Data      uint64 // comes back in Event
	_         uint32
	Flags     uint32 // RWF_NOWAIT ...
	Op        uint16
	_         int16
	FD        uint32
	Buf       uint64 // an address: the caller keeps the memory alive, and where it is
	Bytes     uint64
	Offset    int64
	_         uint64
	flags     uint32
	resultsFD uint32
}

// What Call.Op can be.
const (
	Read  = 0
	Write = 1
)

// Notify has each end of the call counted by an eventfd.
func (c *Call) Notify(eventfd int) { c.flags, c.resultsFD = 1, uint32(eventfd) }

// Event is struct io_event: a call that has ended.
type Event struct {
	Data, object uint64
	Result       int64 // bytes, or a negative error number
	_            int64
}

// Context is a queue of the kernel's for calls. One goroutine at a time may use it. It must not be copied.
type Context struct {
	ring *ring
}

// ring is the beginning of struct aio_ring, where the kernel writes events. Behind it are as many as there is room for.
type ring struct {
	_          uint32
	count      uint32 // events that there is room for
	head       uint32 // of the next event to be taken
	tail       uint32 // behind the last one
	magic      uint32
	_          uint32
	unknown    uint32 // properties without which nobody may read the ring
	headerSize uint32
}

const ringMagic = 0xa10a10a1

// Open asks for room for n calls under way. The system has a limit for that of all processes (fs.aio-max-nr).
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

// Close gives the context back, when all calls have ended.
func (c *Context) Close() {
	_, _, _ = unix.Syscall(unix.SYS_IO_DESTROY, uintptr(unsafe.Pointer(c.ring)), 0, 0)
	c.ring = nil
}

// Submit hands calls to the kernel, and returns how many it has taken: from the first on. It doesn't notify Go's scheduler, so none may
// take long.
func (c *Context) Submit(calls []*Call) int {
	n, _, errno := unix.RawSyscall(unix.SYS_IO_SUBMIT, uintptr(unsafe.Pointer(c.ring)), uintptr(len(calls)), uintptr(unsafe.Pointer(unsafe.SliceData(calls))))
	if errno != 0 {
		return 0
	}
	return int(n)
}

// SubmitToFile is like Submit, but notifies Go's scheduler. On a frozen file system, the kernel waits
// despite RWF_NOWAIT, and the next garbage collection would otherwise stop the whole process. The
// notification wakes the runtime's monitor, which costs about a tenth of the CPU time of a small write.
func (c *Context) SubmitToFile(calls []*Call) int {
	n, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, uintptr(unsafe.Pointer(c.ring)), uintptr(len(calls)), uintptr(unsafe.Pointer(unsafe.SliceData(calls))))
	if errno != 0 {
		return 0
	}
	return int(n)
}

// Ended takes the calls that have ended, as many as fit into events. With wait it returns when these are all there.
func (c *Context) Ended(events []Event, wait bool) int {
	n := c.take(events)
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

// take reads events from the ring, as other libraries do, too: a system call less.
func (c *Context) take(events []Event) (n int) {
	r := c.ring
	if r.magic != ringMagic || r.unknown != 0 || uintptr(r.headerSize) != unsafe.Sizeof(*r) {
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
