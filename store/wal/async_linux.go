package wal

import (
	"os"
	"runtime"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/aio"
)

// A write that waits for the disk in a system call keeps a thread, and until the
// runtime's monitor notices, up to 10 ms later, a processor: on a node with one, nothing
// else happens. The monitor then looks every 20 us, all the time, which was an eighth of a
// busy node's CPU time. So writes past the page cache are handed to the kernel
// (internal/aio), and the end of each wakes its goroutine like a packet from the network.
// io_submit could wait, too, if the disk's queue is full: the write says that it must not
// (RWF_NOWAIT), and is done again by pwrite if it would have had to.

// asyncFile is a file that was opened with O_DIRECT, with writes of that kind.
type asyncFile struct {
	*os.File
	raw syscall.RawConn
}

func newAsyncFile(f *os.File) (*asyncFile, error) {
	raw, err := f.SyscallConn()
	return &asyncFile{f, raw}, err
}

// writer is a context of the kernel's for one write at a time. Writers are made
// when they are needed and kept as long as the process runs: the log has one
// write under way, and another while it makes a spare.
type writer struct {
	context aio.Context
	event   *os.File // an eventfd, which counts writes that have ended
	ready   syscall.RawConn
	call    aio.Call
	calls   [1]*aio.Call
	results [1]aio.Event
	pinner  runtime.Pinner
}

const rwfNoWait = 8 // RWF_NOWAIT: EAGAIN instead of waiting for room in a queue

var writers struct {
	sync.Mutex
	idle   []*writer
	denied bool // the kernel doesn't give any: not asked again
}

// takeWriter returns a writer that nobody uses, or nil if there can't be one.
func takeWriter() *writer {
	writers.Lock()
	defer writers.Unlock()
	if n := len(writers.idle); n > 0 {
		w := writers.idle[n-1]
		writers.idle = writers.idle[:n-1]
		return w
	}
	if writers.denied {
		return nil
	}
	w, err := newWriter()
	if err != nil {
		writers.denied = true
		return nil
	}
	return w
}

func (w *writer) giveBack() {
	writers.Lock()
	defer writers.Unlock()
	writers.idle = append(writers.idle, w)
}

func newWriter() (*writer, error) {
	w := new(writer)
	if err := w.context.Open(1); err != nil {
		return nil, err
	}
	fd, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err == nil {
		w.event = os.NewFile(uintptr(fd), "eventfd")
		w.ready, err = w.event.SyscallConn()
	}
	if err != nil {
		if w.event != nil {
			_ = w.event.Close()
		}
		w.context.Close()
		return nil, err
	}
	w.call = aio.Call{Op: aio.Write, Flags: rwfNoWait}
	w.call.Notify(fd)
	w.calls[0] = &w.call
	return w, nil
}

// WriteAt implements io.WriterAt.
func (f *asyncFile) WriteAt(b []byte, off int64) (n int, err error) {
	var w *writer
	if w = takeWriter(); w == nil {
		return f.File.WriteAt(b, off)
	}
	defer w.giveBack()
	submitted := true
	// Control keeps the file open until the write has ended.
	if f.raw.Control(func(fd uintptr) { n, submitted, err = w.write(fd, b, off) }) != nil {
		err = os.ErrClosed
	}
	if err != nil {
		return 0, &os.PathError{Op: "write", Path: f.Name(), Err: err}
	}
	if !submitted || n < len(b) { // the kernel has taken nothing, or the beginning
		more, err := f.File.WriteAt(b[n:], off+int64(n))
		return n + more, err
	}
	return n, nil
}

// write writes b, or the beginning of it. It returns when the kernel is done with b.
func (w *writer) write(fd uintptr, b []byte, off int64) (n int, submitted bool, err error) {
	w.pinner.Pin(unsafe.SliceData(b))
	w.pinner.Pin(w)
	defer w.pinner.Unpin()
	w.call.FD, w.call.Offset = uint32(fd), off
	w.call.Buf, w.call.Bytes = uint64(uintptr(unsafe.Pointer(unsafe.SliceData(b)))), uint64(len(b))
	ended := false
	_ = w.ready.Read(func(uintptr) bool {
		if !submitted {
			// Not before here: news of the end that came earlier would be forgotten.
			submitted = w.context.SubmitToFile(w.calls[:]) == 1
			return !submitted // it takes a while
		}
		ended = w.context.Ended(w.results[:], false) == 1
		return ended
	})
	switch {
	case !submitted:
		return 0, false, nil
	case !ended: // whatever kept it from waiting: b isn't ours before the end
		w.context.Ended(w.results[:], true)
	}
	result := w.results[0].Result
	if errno := unix.Errno(-result); result < 0 {
		if errno == unix.EAGAIN {
			return 0, false, nil
		}
		return 0, true, errno
	}
	return int(result), true, nil
}
