package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
)

// StartCluster starts three nodes in cluster mode, with DEBUG enabled and the given extra
// arguments.
func StartCluster(t *testing.T, args ...string) *harness.Cluster {
	t.Helper()
	return harness.New(t, harness.Options{Args: append([]string{"--enable-debug-command", "yes"}, args...)})
}

// StartLoopbackCluster is like StartCluster, but runs the nodes on the loopback interface instead
// of separate machines.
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

// StartPlainNodes starts three nodes that form one server in plain mode.
func StartPlainNodes(t *testing.T) *harness.Cluster {
	t.Helper()
	return harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Args: []string{"--enable-debug-command", "yes"}})
}

// StartLoopbackPlainNodes is like StartPlainNodes, but uses the loopback interface, so that the
// nodes can reach other servers of the test.
func StartLoopbackPlainNodes(t *testing.T) *harness.Cluster {
	t.Helper()
	return harness.New(t, harness.Options{Kind: harness.Quorate{Plain: true}, Loopback: true, Args: []string{"--enable-debug-command", "yes"}})
}

// StartNode starts one node on a free port, without the harness's usual settings. It does not wait
// until the node is ready.
func StartNode(t *testing.T, args ...string) (addr string, p *harness.Process) {
	t.Helper()
	addr, p = NewNode(t, args...)
	Must(t, p.Start())
	return addr, p
}

// NewNode is like StartNode, but does not start the process.
func NewNode(t *testing.T, args ...string) (addr string, p *harness.Process) {
	t.Helper()
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	ports, err := harness.FreePorts(1, 0)
	flaky.Must(t, err)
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

// StartIn starts a server in dir with exactly the given arguments. It is killed when the test ends.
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
	flaky.Must(t, err)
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

// FaultBinary returns the path of a server that is built with fault points.
func FaultBinary(t *testing.T) string {
	t.Helper()
	path, err := harness.Hooked()
	Must(t, err)
	return path
}

// ReleasedBinary returns the path of the first release's binary, or skips the test.
func ReleasedBinary(t *testing.T) string {
	t.Helper()
	path, err := harness.Released()
	if errors.Is(err, harness.ErrNoHistory) {
		t.Skip(err)
	}
	Must(t, err)
	return path
}

// Port returns the client port of a node.
func Port(c *harness.Cluster, node int) string {
	_, p, _ := strings.Cut(c.Addr(node), ":")
	return p
}

// SocketDir returns a temporary directory whose path is short enough for Unix sockets.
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

// Pause stops nodes with SIGSTOP. They are resumed when the test ends, at the latest.
func Pause(t *testing.T, c *harness.Cluster, nodes ...int) {
	t.Helper()
	for _, n := range nodes {
		SendSignal(t, c, n, syscall.SIGSTOP)
		// A stopped process cannot shut down.
		t.Cleanup(func() { _ = c.Node(n).Signal(syscall.SIGCONT) })
	}
	for _, n := range nodes {
		Eventually(t, "a node is paused", func() error { return CheckPaused(c.Node(n).Pid()) })
	}
}

// Resume continues nodes that Pause has stopped.
func Resume(t *testing.T, c *harness.Cluster, nodes ...int) {
	t.Helper()
	for _, n := range nodes {
		SendSignal(t, c, n, syscall.SIGCONT)
	}
}
