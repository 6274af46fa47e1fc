package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/quorate/quorate/test/harness"
)

// StartCluster starts a cluster of three with DEBUG allowed and the given
// arguments besides.
func StartCluster(t *testing.T, args ...string) *harness.Cluster {
	t.Helper()
	return harness.New(t, harness.Options{Args: append([]string{"--enable-debug-command", "yes"}, args...)})
}

// StartLoopbackCluster is startNodes on the loopback interface, for tests that need what is there.
func StartLoopbackCluster(t *testing.T, args ...string) *harness.Cluster {
	t.Helper()
	return harness.New(t, harness.Options{Loopback: true, Args: append([]string{"--enable-debug-command", "yes"}, args...)})
}

// StartStandalone starts one node in plain mode.
func StartStandalone(t *testing.T, args ...string) *harness.Cluster {
	t.Helper()
	return harness.New(t, harness.Options{Kind: harness.Quorate{}, Nodes: 1,
		Args: append([]string{"--enable-debug-command", "yes"}, args...)})
}

// StartPlainNodes starts three nodes that are one server in plain mode.
func StartPlainNodes(t *testing.T) *harness.Cluster {
	t.Helper()
	return harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Args: []string{"--enable-debug-command", "yes"}})
}

// StartLoopbackPlainNodes is startTogether on the loopback interface, where other servers of a test are.
func StartLoopbackPlainNodes(t *testing.T) *harness.Cluster {
	t.Helper()
	return harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true, Args: []string{"--enable-debug-command", "yes"}})
}

// StartNode starts one node with nothing but these arguments.
func StartNode(t *testing.T, args ...string) (addr string, p *harness.Process) {
	t.Helper()
	addr, p = NewNode(t, args...)
	Must(t, p.Start())
	return addr, p
}

// NewNode is startOne without the start.
func NewNode(t *testing.T, args ...string) (addr string, p *harness.Process) {
	t.Helper()
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	ports, err := harness.FreePorts(1, 0)
	Must(t, err)
	dir := filepath.Join(t.TempDir(), "data")
	p = harness.NewProcess("node", dir, binary, append([]string{"--port", strconv.Itoa(ports[0]), "--dir", dir, "--bind", "127.0.0.1",
		"--quorate-metrics-port", "0"}, args...)...)
	t.Cleanup(func() {
		if err := p.Kill(); err != nil {
			t.Error(err)
		}
		if t.Failed() {
			t.Log(p.LogTail(20))
		}
	})
	return harness.Addr(ports[0]), p
}

// StartIn starts a server in a directory; the test ends it.
func StartIn(t *testing.T, dir string, args []string) *harness.Process {
	t.Helper()
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	p := harness.NewProcess(filepath.Base(dir), dir, binary, args...)
	Must(t, p.Start())
	t.Cleanup(func() {
		_ = p.Kill()
		if t.Failed() {
			t.Logf("%s:\n%s", args, p.LogTail(30))
		}
	})
	return p
}

// StartRedis starts a redis-server with DEBUG allowed and returns its address.
func StartRedis(t *testing.T, args ...string) string {
	t.Helper()
	path := Tool(t, "redis-server")
	ports, err := harness.FreePorts(1, 0)
	Must(t, err)
	p := harness.NewProcess("redis", t.TempDir(), path,
		append([]string{"--port", strconv.Itoa(ports[0]), "--bind", "127.0.0.1", "--save", "", "--enable-debug-command", "yes"}, args...)...)
	Must(t, p.Start())
	t.Cleanup(func() { Must(t, p.Kill()) })
	addr := harness.Addr(ports[0])
	Eventually(t, "redis-server answers", func() error {
		_, err := Ask(addr, "DBSIZE")
		if err != nil && strings.Contains(err.Error(), "NOAUTH") {
			return nil
		}
		return err
	})
	return addr
}

// FaultBinary returns the server with the points at which it can be ended.
func FaultBinary(t *testing.T) string {
	t.Helper()
	path, err := harness.Hooked()
	Must(t, err)
	return path
}

// ReleasedBinary returns the program of the first release, or skips the test.
func ReleasedBinary(t *testing.T) string {
	t.Helper()
	path, err := harness.Released()
	if errors.Is(err, harness.ErrNoHistory) {
		t.Skip(err)
	}
	Must(t, err)
	return path
}

func Port(c *harness.Cluster, node int) string {
	_, p, _ := strings.Cut(c.Addr(node), ":")
	return p
}

// SocketDir returns a directory with a short path, as those of sockets must be.
func SocketDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "socket")
	Must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return dir
}

// SendSignal sends a signal to a node.
func SendSignal(t *testing.T, c *harness.Cluster, node int, sig syscall.Signal) {
	t.Helper()
	Must(t, c.Node(node).Signal(sig))
}

// Pause stops nodes with SIGSTOP and sees to it that they go on at the end.
func Pause(t *testing.T, c *harness.Cluster, nodes ...int) {
	t.Helper()
	for _, n := range nodes {
		SendSignal(t, c, n, syscall.SIGSTOP)
		t.Cleanup(func() { _ = c.Node(n).Signal(syscall.SIGCONT) }) // a stopped process can't leave
	}
	for _, n := range nodes {
		Eventually(t, "a node is paused", func() error { return CheckPaused(c.Node(n).Pid()) })
	}
}

func Resume(t *testing.T, c *harness.Cluster, nodes ...int) {
	t.Helper()
	for _, n := range nodes {
		SendSignal(t, c, n, syscall.SIGCONT)
	}
}
