package transport

import (
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/fsm"
)

// TestUnprovenDoesNotRead: who never authenticates and reads nothing is gone soon.
func TestUnprovenDoesNotRead(t *testing.T) {
	defer func(d time.Duration) { unprovenPatience = d }(unprovenPatience)
	unprovenPatience = 100 * time.Millisecond
	s, _ := startServer(t, Options{Router: plainRouter{newFakeGroup(fsm.Options{})}})
	s.Users().DefaultPassword("secret")
	l, err := net.Listen("unix", filepath.Join(t.TempDir(), "s")) // its buffers are full much sooner than those of TCP
	if err != nil {
		t.Fatal(err)
	}
	go s.Serve(l) // ends with the server
	c, err := net.Dial("unix", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	eventually(t, "it was connected", func() bool { return s.Stats().Connected == 1 })
	go io.WriteString(c, strings.Repeat("ping\r\n", 3_000_000))
	eventually(t, "it is closed", func() bool { return s.Stats().Connected == 0 })
}

// TestUnauthenticatedBuffersStaySmall pipelines many commands before a login.
func TestUnauthenticatedBuffersStaySmall(t *testing.T) {
	const commands = 50_000
	s, _, addr := plainServer(t)
	s.Users().DefaultPassword("secret")
	c := dial(t, addr)
	go func() { _, _ = io.WriteString(c, strings.Repeat("ping\r\n", commands)) }() // A failure ends the reads.
	for range commands {
		if line, err := c.r.ReadString('\n'); err != nil || !strings.HasPrefix(line, "-NOAUTH") {
			t.Fatalf("got %q, %v", line, err)
		}
	}
	if held := s.Stats().InputBuffers; held > smallInput {
		t.Errorf("the input buffer has %d bytes", held)
	}
}
