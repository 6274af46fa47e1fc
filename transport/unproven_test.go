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

// TestInputGrowsAfterLogin checks that the commands behind a login run in the same round. A client that
// closes without reading would otherwise lose them when the first reply arrives.
func TestInputGrowsAfterLogin(t *testing.T) {
	s, _, addr := plainServer(t)
	s.Users().DefaultPassword("secret")
	const commands = 1000
	if out := everything(t, addr, "AUTH secret\r\n"+strings.Repeat("INCR k\r\n", commands)); !strings.HasSuffix(out, ":1000\r\n") {
		t.Fatalf("the replies end with %q", out[max(len(out)-40, 0):])
	}
	eventually(t, "the write is counted", func() bool { return s.Stats().Writes > 0 })
	if writes := s.Stats().Writes; writes != 1 {
		t.Errorf("the replies took %d writes", writes)
	}
}
