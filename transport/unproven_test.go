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
