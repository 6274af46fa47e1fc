package operations

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestSystemd checks that with supervised systemd, or auto under systemd, the server reports
// readiness and shutdown and stays in the foreground.
func TestSystemd(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"systemd", "auto"} {
		dir, err := os.MkdirTemp("", "notify") // the path of a socket must be short
		e2e.Must(t, err)
		t.Cleanup(func() { _ = os.RemoveAll(dir) })
		socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(dir, "s"), Net: "unixgram"})
		e2e.Must(t, err)
		t.Cleanup(func() { _ = socket.Close() })
		hears := func(want string) {
			t.Helper()
			e2e.Must(t, socket.SetReadDeadline(time.Now().Add(e2e.Timeout)))
			for buf := make([]byte, 4096); ; {
				n, err := socket.Read(buf)
				if err != nil {
					t.Fatalf("supervised %s: no %s: %v", mode, want, err)
				}
				if strings.Contains("\n"+string(buf[:n])+"\n", "\n"+want+"\n") {
					return
				}
			}
		}
		addr, p := e2e.NewNode(t, "--supervised", mode, "--daemonize", "yes")
		p.SetEnv("NOTIFY_SOCKET=" + filepath.Join(dir, "s"))
		e2e.Must(t, p.Start())
		hears("READY=1")
		e2e.Text(t, addr, "SET", "k", "1")
		e2e.Must(t, p.Stop(e2e.Timeout))
		hears("STOPPING=1")
	}
}

// TestUpstart checks that under upstart, the server pauses itself when it is ready and continues on
// request.
func TestUpstart(t *testing.T) {
	t.Parallel()
	addr, p := e2e.NewNode(t, "--supervised", "auto")
	p.SetEnv("UPSTART_JOB=quorate")
	e2e.Must(t, p.Start())
	e2e.Eventually(t, "the server waits for upstart", func() error { return e2e.CheckPaused(p.Pid()) })
	e2e.Eventually(t, "it goes on", func() error {
		if err := p.Signal(syscall.SIGCONT); err != nil {
			return err
		}
		_, err := e2e.Ask(addr, "SET", "k", "1")
		return err
	})
}

// TestUnixSocket checks that clients can connect through unixsocket, even without a TCP port.
func TestUnixSocket(t *testing.T) {
	t.Parallel()
	dir, err := os.MkdirTemp("", "socket")
	e2e.Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	path := filepath.Join(dir, "s")
	says := func(command string) (string, error) {
		conn, err := net.Dial("unix", path)
		if err != nil {
			return "", err
		}
		defer conn.Close()
		if _, err := conn.Write([]byte(command + "\r\n")); err != nil {
			return "", err
		}
		buf := make([]byte, 4096)
		n, err := conn.Read(buf)
		return string(buf[:n]), err
	}
	serves := func() {
		t.Helper()
		e2e.Eventually(t, "the socket serves", func() error {
			if r, err := says("SET k 1"); err != nil || r != "+OK\r\n" {
				return fmt.Errorf("%q %v", r, err)
			}
			return nil
		})
	}
	_, p := e2e.StartNode(t, "--unixsocket", path, "--unixsocketperm", "700", "--port", "0", "--enable-debug-command", "local")
	serves()
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("the socket's mode: %v, %v", info.Mode(), err)
	}
	if r, err := says("CLIENT LIST"); err != nil || !strings.Contains(r, " addr="+path+":0 laddr="+path+":0 ") || !strings.Contains(r, " flags=U ") {
		t.Errorf("CLIENT LIST: %q, %v", r, err)
	}
	if r, err := says("DEBUG JMAP"); err != nil || strings.Contains(r, "not allowed") {
		t.Errorf("who comes through the socket isn't local: %q, %v", r, err)
	}
	// A second server replaces neither a live socket nor a file that is not a socket.
	_, second := e2e.StartNode(t, "--unixsocket", path, "--port", "0")
	<-second.Exited()
	serves()
	file := filepath.Join(dir, "file")
	e2e.Must(t, os.WriteFile(file, []byte("precious"), 0o600))
	_, third := e2e.StartNode(t, "--unixsocket", file)
	<-third.Exited()
	if kept, err := os.ReadFile(file); err != nil || string(kept) != "precious" {
		t.Errorf("a file in the way became %q, %v", kept, err)
	}
	// The socket of a killed server is replaced, and a clean shutdown removes it.
	e2e.Must(t, p.Kill())
	if _, err := os.Stat(path); err != nil {
		t.Fatal("a killed server has removed its socket")
	}
	e2e.Must(t, p.Start())
	serves()
	e2e.Must(t, p.Stop(e2e.Timeout))
	if _, err := os.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the socket is still there: %v", err)
	}
}

// TestOpenFiles checks that maxclients leaves enough file descriptors for the server's own files.
func TestOpenFiles(t *testing.T) {
	t.Parallel()
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	dir := filepath.Join(t.TempDir(), "data")
	p := harness.NewProcess("node", dir, "/bin/sh", "-c", `ulimit -n 300; exec "$0" "$@"`, binary, "--port", strconv.Itoa(ports[0]),
		"--dir", dir, "--bind", "127.0.0.1", "--quorate-metrics-port", "0", "--maxclients", "4000")
	e2e.Must(t, p.Start())
	t.Cleanup(func() { _ = p.Kill() })
	addr := harness.Addr(ports[0])
	conn := e2e.AwaitConn(t, addr, nil, "PING")
	clients := func() string {
		r, err := conn.Do("CONFIG", "GET", "maxclients")
		e2e.Must(t, err)
		return r.Strings()[1]
	}
	log, err := os.ReadFile(p.LogPath())
	e2e.Must(t, err)
	if clients() == "4000" { // A privileged server has raised the hard limit.
		if strings.Contains(string(log), "maxclients has been reduced") {
			t.Errorf("log:\n%s", log)
		}
		return
	}
	if clients() != "172" || !strings.Contains(string(log), "Current maximum open files is 300. maxclients has been reduced to 172 to compensate for low ulimit.") {
		t.Errorf("maxclients %s, log:\n%s", clients(), log)
	}
	r, err := conn.Do("CONFIG", "SET", "maxclients", "173")
	if want := "-ERR CONFIG SET failed (possibly related to argument 'maxclients') - The operating system is not able to handle the specified number of clients, try with 172\r\n"; err != nil || string(r.Raw) != want {
		t.Errorf("CONFIG SET: %q, %v", r.Raw, err)
	}
	if r, err := conn.Do("CONFIG", "SET", "maxclients", "100"); err != nil || r.IsError() {
		t.Errorf("CONFIG SET: %q, %v", r.Raw, err)
	}
}
