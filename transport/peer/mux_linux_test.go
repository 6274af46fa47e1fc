package peer

import (
	"context"
	"net"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
)

// failOnLog fails the test at the first log line, and stops the code that wrote it.
type failOnLog struct {
	t    *testing.T
	stop func()
}

func (f failOnLog) Write(line []byte) (int, error) {
	f.t.Errorf("unexpected log line: %s", line)
	f.stop()
	return len(line), nil
}

// TestAcceptEndsAfterShutdown shuts the listening socket down as process.Abort does.
func TestAcceptEndsAfterShutdown(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	raw, err := l.(*net.TCPListener).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var failed error
	err = raw.Control(func(fd uintptr) { failed = syscall.Shutdown(int(fd), syscall.SHUT_RDWR) })
	if err != nil || failed != nil {
		t.Fatal(err, failed)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	m := &Mux{ctx: ctx, listener: l, log: hclog.New(&hclog.LoggerOptions{Output: failOnLog{t, cancel}})}
	m.accept()
}
