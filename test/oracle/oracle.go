package oracle

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/quorate/quorate/test/poll"
)

// Start starts redis-server with more variables of the environment and arguments, ends it after the test, and returns the path of its socket.
// It skips the test if there is none.
func Start(t testing.TB, env []string, args ...string) (socket string) {
	t.Helper()
	binary, err := exec.LookPath("redis-server")
	if err != nil {
		t.Skip("redis-server is not installed")
	}
	dir, err := os.MkdirTemp("", "redis") // short: the path of a socket is limited
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	socket = filepath.Join(dir, "s")
	cmd := exec.Command(binary, append([]string{"--port", "0", "--unixsocket", socket, "--save", "", "--dir", dir, "--logfile", "log"}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	return socket
}

// Dial connects as soon as the server listens, until the test ends.
func Dial(t testing.TB, socket string) net.Conn {
	t.Helper()
	var conn net.Conn
	poll.NoError(t, 10*time.Second, "redis-server listens", func() (err error) {
		conn, err = net.Dial("unix", socket)
		return err
	})
	t.Cleanup(func() { conn.Close() })
	return conn
}
