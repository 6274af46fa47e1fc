package transport

import (
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/quorate/quorate/internal/descriptors"
)

// TestClientsLeaveDescriptors: clients are refused while the node can still open files, and closed when
// it needs more of them.
func TestClientsLeaveDescriptors(t *testing.T) {
	s, _, addr := plainServer(t)
	var before unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 200, Max: before.Max}); err != nil {
		t.Fatal(err)
	}
	var open []io.Closer
	t.Cleanup(func() {
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &before); err != nil {
			t.Error(err)
		}
		for _, c := range open {
			c.Close()
		}
	})
	clients := 0
	for ; ; clients++ {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		open = append(open, c)
		io.WriteString(c, "ping\r\n")
		reply := make([]byte, 64)
		n, err := c.Read(reply)
		if strings.HasPrefix(string(reply[:n]), "-ERR max number of clients reached") {
			break
		}
		if string(reply[:n]) != "+PONG\r\n" {
			t.Fatalf("client %d: %q, %v", clients, reply[:n], err)
		}
	}
	files := 0
	for ; ; files++ {
		f, err := os.Open(os.DevNull)
		if err != nil {
			break
		}
		open = append(open, f)
	}
	if clients < 50 || files < 45 {
		t.Errorf("%d clients, and %d files can be opened beside them", clients, files)
	}
	eventually(t, "clients give descriptors back", func() bool {
		s.giveBack(descriptors.Missing())
		return descriptors.Missing() == 0
	})
	if n := s.Stats().Connected; n == 0 || n >= clients {
		t.Errorf("%d of %d clients are left", n, clients)
	}
}
