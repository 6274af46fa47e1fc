package operations

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// fakeNodeEnv makes the test binary act as a node, so that cluster.sh can be tested in isolation.
// With "ok", the node reports a complete cluster, and with "first release" it does not report
// completeness. With "learner", the cluster is available but never complete. With "incomplete" it
// is unavailable, and with "broken" the node exits. With "slow exit", its main thread ends before the
// others, which keep the port open.
const fakeNodeEnv = "QUORATE_FAKE_NODE"

func init() {
	if os.Getenv(fakeNodeEnv) == "slow exit" {
		runtime.LockOSThread() // Keeps fakeNode on the main thread.
	}
}

// fakeNode reads its configuration as the server does and answers CLUSTER INFO until SIGTERM.
func fakeNode(mode string) error {
	in, err := config.ParseArgs(os.Args[1:])
	if err != nil {
		return err
	}
	cfg, err := config.Load(in, os.Stdin, config.Options{Version: "fake"})
	if err != nil {
		return err
	}
	s := cfg.Current()
	if !s.ClusterEnabled || len(s.InitialNodes) == 0 || mode == "broken" {
		return errors.New("fake node: asked to break, or not given the cluster")
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	l, err := net.Listen("tcp", net.JoinHostPort(s.Bind[0], strconv.FormatInt(s.Port, 10)))
	if err != nil {
		return err
	}
	state, slots := "ok", 16384
	if mode == "incomplete" {
		state, slots = "fail", 5461
	}
	info := fmt.Sprintf("cluster_enabled:1\r\ncluster_state:%s\r\ncluster_slots_assigned:%d\r\ncluster_known_nodes:%d\r\n",
		state, slots, len(s.InitialNodes))
	switch mode {
	case "ok":
		info += "quorate_complete:yes\r\nquorate_incomplete_reason:\r\n"
	case "learner":
		info += "quorate_complete:no\r\nquorate_incomplete_reason:group 1: 2 of 3 voters\r\n"
	}
	go func() { // stops when the process does
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			if line, err := bufio.NewReader(c).ReadString('\n'); err == nil && line == "CLUSTER INFO\r\n" {
				_, _ = fmt.Fprintf(c, "$%d\r\n%s\r\n", len(info), info)
			}
			_ = c.Close()
		}
	}()
	<-ctx.Done()
	if mode == "slow exit" {
		time.AfterFunc(time.Second, func() { os.Exit(0) })
		_, _, _ = syscall.Syscall(syscall.SYS_EXIT, 0, 0, 0) // It does not return.
	}
	return nil
}

// script runs cluster.sh on one directory and port range.
type script struct {
	t    *testing.T
	dir  string
	port int
	mode string
	env  []string // additional environment variables
}

func newScript(t *testing.T) *script {
	t.Helper()
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("no bash")
	}
	port, err := harness.PagesBase(3)
	e2e.Must(t, err)
	s := &script{t: t, dir: filepath.Join(t.TempDir(), `a "dir"`), port: port, mode: "ok"}
	t.Cleanup(func() { s.run("clean") })
	return s
}

func (s *script) run(args ...string) (output string, ok bool) {
	s.t.Helper()
	self, err := os.Executable()
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 120*time.Second)
	defer cancel()
	cmd := exec.CommandContext(ctx, "../../../scripts/cluster.sh", append(args, "--dir", s.dir)...)
	wait := "30"
	if s.mode == "incomplete" || s.mode == "learner" { // The script will run into its timeout.
		wait = "2"
	}
	cmd.Env = append(os.Environ(), "QUORATE_BIN="+self, fakeNodeEnv+"="+s.mode, "QUORATE_WAIT_SECONDS="+wait)
	cmd.Env = append(cmd.Env, s.env...)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		s.t.Fatal(err)
	}
	return string(out), err == nil
}

// want runs an action and checks its status and output. A no-break space in the action stands for a
// space inside an argument.
func (s *script) want(ok bool, action string, parts ...string) {
	s.t.Helper()
	var args []string
	for _, arg := range strings.Split(action, " ") {
		args = append(args, strings.ReplaceAll(arg, "\u00a0", " "))
	}
	out, got := s.run(args...)
	if got != ok {
		s.t.Fatalf("%s: success is %v:\n%s", action, got, out)
	}
	for _, part := range parts {
		if !strings.Contains(out, part) {
			s.t.Fatalf("%s: no %q in:\n%s", action, part, out)
		}
	}
}

func TestClusterScript(t *testing.T) {
	t.Parallel()
	s := newScript(t)
	port := strconv.Itoa(s.port)
	s.want(false, "status", "there is no cluster in")
	s.want(true, "start --port "+port, "started node 3", "the cluster is up: 3 nodes", " cli -c -p "+port, "cluster.sh status --dir")
	s.want(true, "start", "already running: 3 nodes from port "+port)
	s.want(false, "start --nodes 5", "has 3 nodes from port "+port)
	s.want(true, "status", "node 1  127.0.0.1:"+port+"  ok (pid ", "node 3")
	s.want(false, "primary", "needs nodes that were started with --plain")
	s.want(true, "kill 2", "killed node 2")
	s.want(false, "status", "node 2  127.0.0.1:"+strconv.Itoa(s.port+1)+"  not running", "node 3")
	s.want(false, "kill 2", "node 2 is not running")
	s.want(false, "kill 4", "give a number from 1 to 3")
	s.want(true, "restart 2", "restarted node 2")
	s.want(true, "restart 1", "restarted node 1")
	s.want(true, "status")
	s.want(true, "logs 1", "tail -F")
	s.want(true, "kill 3", "killed node 3")
	s.want(true, "start", "started node 3", "the cluster is up")
	s.want(true, "stop", "stopped; the data is kept")
	s.want(true, "stop", "no node is running")
	s.want(true, "restart 1", "the cluster is waiting for a majority of its 3 nodes")
	s.want(true, "start", "the cluster is up")
	conf, err := os.ReadFile(filepath.Join(s.dir, "node-3", "redis.conf"))
	if err != nil || strings.Contains(string(conf), "quorate-initial-groups") {
		t.Errorf("a directive that nobody gave, or %v", err)
	}
	s.want(true, "clean", "stopped", "removed")
	s.want(true, "start --port "+port+" --conf quorate-initial-groups\u00a01 --conf maxmemory\u00a01gb", "the cluster is up")
	conf, err = os.ReadFile(filepath.Join(s.dir, "node-3", "redis.conf"))
	if err != nil || !strings.HasSuffix(string(conf), "\nquorate-initial-groups 1\nmaxmemory 1gb\n") {
		t.Errorf("--conf isn't the end of the file: %v\n%s", err, conf)
	}
	s.want(true, "clean", "stopped", "removed")
	s.want(true, "clean", "nothing to clean")
	if _, err := os.Stat(s.dir); !errors.Is(err, os.ErrNotExist) {
		t.Error("the directory is still there:", err)
	}
}

// TestClusterScriptWithoutGo checks that the script uses the installed binary if Go is missing.
func TestClusterScriptWithoutGo(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"/usr/bin", "/bin"} {
		if _, err := os.Stat(filepath.Join(dir, "go")); err == nil {
			t.Skip("Go is where the script's other tools are")
		}
	}
	s := newScript(t)
	self, err := os.Executable()
	e2e.Must(t, err)
	installed := filepath.Join(t.TempDir(), "quorate")
	e2e.Must(t, os.Symlink(self, installed))
	s.env = []string{"QUORATE_BIN=", "PATH=" + filepath.Dir(installed) + ":/usr/bin:/bin"}
	s.want(true, "start --port "+strconv.Itoa(s.port), "Go is not installed, so the nodes run "+installed, "the cluster is up")
	s.want(true, "clean", "removed")
}

// TestClusterScriptWaitsForAllThreads checks that a node counts as stopped only when its ports are free.
func TestClusterScriptWaitsForAllThreads(t *testing.T) {
	t.Parallel()
	if runtime.GOOS != "linux" {
		t.Skip("the script sees threads only on Linux")
	}
	s := newScript(t)
	s.mode = "slow exit"
	s.want(true, "start --nodes 2 --port "+strconv.Itoa(s.port), "the cluster is up")
	s.want(true, "restart 2", "restarted node 2")
	s.want(true, "stop", "stopped")
	s.want(true, "start", "started node 2", "the cluster is up")
}

// TestDetached checks that processes started by the scripts inherit no open files. Otherwise,
// "flock FILE scripts/cluster.sh start" would hold its lock until the cluster stops.
func TestDetached(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip(err)
	}
	r, w, err := os.Pipe()
	e2e.Must(t, err)
	defer r.Close()
	cmd := exec.CommandContext(t.Context(), "bash", "-c", `. ../../../scripts/common.sh; detached sleep 60 >/dev/null 2>&1 & echo $!`)
	cmd.ExtraFiles = []*os.File{w}
	out, err := cmd.Output()
	e2e.Must(t, errors.Join(err, w.Close()))
	pid, err := strconv.Atoi(strings.TrimSpace(string(out)))
	e2e.Must(t, err)
	defer func() { e2e.Must(t, syscall.Kill(pid, syscall.SIGKILL)) }()
	e2e.Must(t, r.SetReadDeadline(time.Now().Add(30*time.Second)))
	if _, err := r.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
		t.Errorf("the pipe is still open: %v", err)
	}
}

func TestClusterScriptTrouble(t *testing.T) {
	t.Parallel()
	s := newScript(t)
	port := strconv.Itoa(s.port)
	peer, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(s.port+10001))
	if err != nil {
		t.Fatal(err)
	}
	s.want(false, "start --port "+port, fmt.Sprintf("port %d is in use by another program: choose another with --port", s.port+10001))
	if err := peer.Close(); err != nil {
		t.Fatal(err)
	}
	s.want(false, "start --port 99999", "--port must be a number")
	s.want(false, "start --nodes x", "--nodes must be a number")
	s.want(false, "fly", "unknown action fly")

	s.mode = "broken"
	s.want(false, "start --port "+port, "node 1 has exited", "fake node: asked to break", "did not come up")
	s.mode = "incomplete"
	s.want(false, "start", "not complete after 2 seconds (cluster_state:fail cluster_slots_assigned:5461)", "stopped again")
	s.want(false, "status", "not running")
	s.mode = "learner"
	s.want(true, "start", "not complete yet", "the cluster is up")
	s.want(false, "status", "available, but the cluster is not complete: group 1: 2 of 3 voters (pid ")
	s.want(true, "restart 2", "restarted node 2", "before you stop another node, wait until 'scripts/cluster.sh status --dir ")
	s.want(true, "stop", "stopped")
	s.mode = "first release"
	s.want(true, "start", "the cluster is up")
	s.want(true, "status", "ok (pid ")
	s.want(true, "clean", "removed")

	// A directory that the script did not create is left unchanged.
	if err := os.Mkdir(s.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	precious := filepath.Join(s.dir, "precious")
	if err := os.WriteFile(precious, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s.want(false, "clean", "was not created by this script")
	s.want(false, "start --port "+port, "is not empty and was not created by this script")
	if _, err := os.Stat(precious); err != nil {
		t.Error(err)
	}
}
