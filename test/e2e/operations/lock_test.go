package operations

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/poll"
)

// lockedScript starts a child, prints its token, and exits with the status that it reads.
const lockedScript = `sleep 100 & echo $QUORATE_LEASE_TOKEN; read status; kill -9 $!; exit $status`

// A lockRun is a running "quorate lock".
type lockRun struct {
	*exec.Cmd
	t      *testing.T
	in     io.Writer
	out    *bufio.Reader
	errors e2e.Output
}

func startLock(t *testing.T, server, args, script string) *lockRun {
	t.Helper()
	binary, err := harness.Binary()
	e2e.Must(t, err)
	words := append(strings.Fields("lock --server "+server+" "+args), "--", "sh", "-c", script)
	l := &lockRun{Cmd: exec.CommandContext(t.Context(), binary, words...), t: t}
	l.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	r, w, err := os.Pipe()
	e2e.Must(t, err)
	defer w.Close()
	e2e.Must(t, r.SetReadDeadline(time.Now().Add(e2e.Timeout)))
	l.Stdout, l.Stderr, l.out, l.WaitDelay = w, &l.errors, bufio.NewReader(r), e2e.ReplyTimeout
	l.in, err = l.StdinPipe()
	e2e.Must(t, err)
	e2e.Must(t, l.Start())
	t.Cleanup(func() {
		_ = l.Wait()
		r.Close()
	})
	return l
}

// number waits for the program to print a number.
func (l *lockRun) number() (n int64) {
	l.t.Helper()
	if _, err := fmt.Fscanln(l.out, &n); err != nil {
		l.t.Fatalf("no output: %v\n%s", err, &l.errors)
	}
	return n
}

// expectExit waits until all processes have closed standard output, and checks the result.
func (l *lockRun) expectExit(status int, message string) {
	l.t.Helper()
	if rest, err := io.ReadAll(l.out); err != nil || len(rest) > 0 {
		l.t.Fatalf("got the output %q, %v\n%s", rest, err, &l.errors)
	}
	_ = l.Wait()
	got := l.errors.String()
	if l.ProcessState.ExitCode() != status || !strings.Contains(got, message) || message == "" && got != "" {
		l.t.Fatalf("got %v and %q, want status %d and %q", l.ProcessState, got, status, message)
	}
}

func awaitWaiter(t *testing.T, addr string) {
	t.Helper()
	poll.True(t, e2e.Timeout, "a client waits for the lease", func() bool {
		return e2e.InfoNumber(t, addr, "clients", "blocked_clients") > 0
	})
}

func awaitNoWaiter(t *testing.T, addr string) {
	t.Helper()
	poll.True(t, e2e.Timeout, "the waiter leaves the queue", func() bool {
		return e2e.InfoNumber(t, addr, "clients", "blocked_clients") == 0
	})
}

// TestLockSilentWaiter checks that a suspended waiter leaves the queue although its connection
// stays open, and that it waits again when it continues.
func TestLockSilentWaiter(t *testing.T) {
	t.Parallel()
	addr := e2e.StartStandalone(t).Addr(0)
	holder := startLock(t, addr, "job", lockedScript)
	holder.number()
	waiter := startLock(t, addr, "job --ttl 10s", "true")
	awaitWaiter(t, addr)
	e2e.Must(t, waiter.Process.Signal(syscall.SIGSTOP))
	awaitNoWaiter(t, addr)
	e2e.Must(t, waiter.Process.Signal(syscall.SIGCONT))
	awaitWaiter(t, addr)
	fmt.Fprintln(holder.in, 0)
	holder.expectExit(0, "")
	waiter.expectExit(0, "")
}

// TestLockFailover gives a holder and a waiter only the primary's address. The primary then hangs
// in plain mode, and dies in cluster mode.
func TestLockFailover(t *testing.T) {
	t.Parallel()
	check := func(t *testing.T, addr string, fail func()) {
		const args = "job --ttl 8s --grace 100ms"
		// Without a renewal after the failure, the program is killed before its second line.
		holder := startLock(t, addr, args, "echo $QUORATE_LEASE_TOKEN; read go; sleep 7.3; "+lockedScript)
		token := holder.number()
		waiter := startLock(t, addr, args, "echo $QUORATE_LEASE_TOKEN")
		awaitWaiter(t, addr)
		fail()
		fmt.Fprintln(holder.in)
		holder.number()
		fmt.Fprintln(holder.in, 3)
		holder.expectExit(3, "")
		if next := waiter.number(); next <= token {
			t.Errorf("token %d follows %d", next, token)
		}
		waiter.expectExit(0, "")
	}
	t.Run("plain", func(t *testing.T) {
		t.Parallel()
		c := e2e.StartPlainNodes(t)
		primary := e2e.LeaderOf(t, c)
		check(t, c.Addr(primary), func() { e2e.Pause(t, c, primary) })
	})
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		c := e2e.StartCluster(t)
		e2e.Must(t, c.WaitSettled(t.Context()))
		addr := c.Addr(0)
		r, err := e2e.Ask(addr, "GET", "job")
		e2e.Must(t, err)
		if words := strings.Fields(string(r.Str)); len(words) == 3 && words[0] == "MOVED" {
			addr = words[2]
		}
		check(t, addr, func() { e2e.Must(t, c.Kill(c.Index(addr))) })
	})
}

// TestLockProcesses checks each way in which the program and its child can end.
func TestLockProcesses(t *testing.T) {
	t.Parallel()
	addr := e2e.StartStandalone(t).Addr(0)
	t.Run("signal", func(t *testing.T) {
		e2e.Text(t, addr, "ACL", "SETUSER", "job", "on", ">secret", "~a", "+lease", "+select")
		l := startLock(t, "redis://job:secret@"+addr+"/2", "a --no-auth-warning", lockedScript)
		l.number()
		startLock(t, addr, "a --no-wait", `test $QUORATE_LEASE_KEY = a`).expectExit(0, "")
		startLock(t, addr, "a -n 2 --wait 10ms", "echo").expectExit(75, ":"+strconv.Itoa(l.Process.Pid)+":")
		e2e.Must(t, l.Process.Signal(syscall.SIGTERM))
		l.expectExit(-1, "")
		startLock(t, addr, "a -n 2 --no-wait", "true").expectExit(0, "")
	})
	t.Run("killed", func(t *testing.T) {
		l := startLock(t, addr, "b", `trap "echo 2" WINCH; sleep 100 & echo 1; wait; wait`)
		l.number()
		e2e.Must(t, l.Process.Signal(syscall.SIGWINCH))
		l.number()
		e2e.Must(t, l.Process.Kill())
		l.expectExit(-1, "")
	})
	t.Run("suspended", func(t *testing.T) {
		l := startLock(t, addr, "c --ttl 2s", `trap 'echo $!' WINCH; sleep 100 & echo 1; wait; wait`)
		l.number()
		e2e.Must(t, l.Process.Signal(syscall.SIGWINCH))
		child := l.number()
		e2e.Must(t, l.Process.Signal(syscall.SIGSTOP))
		poll.True(t, e2e.Timeout, "the watchdog kills the child", func() bool {
			stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", child))
			return strings.Contains(string(stat), ") Z ") || err != nil && syscall.Kill(int(child), 0) != nil
		})
		e2e.Must(t, l.Process.Signal(syscall.SIGCONT))
		l.expectExit(76, `the lease "c"`)
	})
	t.Run("waiter signaled", func(t *testing.T) {
		e2e.Text(t, addr, "SET", "e", "taken")
		for sig, status := range map[syscall.Signal]int{syscall.SIGTERM: -1, syscall.SIGQUIT: 131, syscall.SIGABRT: 134, syscall.SIGALRM: 142} {
			l := startLock(t, addr, "e", "echo")
			awaitWaiter(t, addr)
			e2e.Must(t, l.Process.Signal(sig))
			l.expectExit(status, "")
			awaitNoWaiter(t, addr)
		}
	})
	t.Run("deleted after the last renewal", func(t *testing.T) {
		l := startLock(t, addr, "f --ttl 1h", lockedScript)
		l.number()
		e2e.Reply(t, addr, "DEL", "f")
		fmt.Fprintln(l.in, 0)
		l.expectExit(76, `quorate lock: the lease "f" ended before its release`)
	})
	t.Run("deleted", func(t *testing.T) {
		l := startLock(t, addr, "d --ttl 3s", lockedScript)
		l.number()
		e2e.Reply(t, addr, "DEL", "d")
		l.expectExit(76, "has ended")
	})
}
