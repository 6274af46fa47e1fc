package process

import (
	"os"
	"strconv"
	"sync/atomic"
	"syscall"
)

// openedLog is the queue of the process's log, or nil.
var openedLog atomic.Pointer[logQueue]

// Abort ends the process with status 70 (EX_SOFTWARE), even if the disk hangs. It shuts its network
// sockets down first: a thread that waits for a hung disk keeps them open even after the exit, and
// clients and other nodes would not notice it.
func Abort() {
	descriptors, _ := os.ReadDir("/dev/fd") // Without the list, only the exit closes them.
	for _, d := range descriptors {
		fd, err := strconv.Atoi(d.Name())
		if err != nil || fd <= syscall.Stderr {
			continue
		}
		// Other descriptors fail this test, including the datagram socket of syslog.
		if kind, err := syscall.GetsockoptInt(fd, syscall.SOL_SOCKET, syscall.SO_TYPE); err == nil && kind == syscall.SOCK_STREAM {
			_ = syscall.Shutdown(fd, syscall.SHUT_RDWR) // It may have been closed meanwhile.
		}
	}
	if q := openedLog.Load(); q != nil {
		q.flush(4 * logWait) // The reason may be queued behind other lines.
	}
	os.Exit(70)
}
