package servers

import (
	"bufio"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/test/poll"
)

// TestStopTerminatesOnce checks that overlapping stops, as from Restart and Retire, send one SIGTERM.
func TestStopTerminatesOnce(t *testing.T) {
	const script = `trap 'echo TERM' TERM; trap 'echo WINCH' WINCH; echo ready; while :; do sleep 0.01; done`
	server := exec.CommandContext(t.Context(), "sh", "-c", script)
	out, err := server.StdoutPipe()
	if err = errors.Join(err, server.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() }) // The end of the test's context kills it.
	lines := bufio.NewScanner(out)
	expect := func(want string) {
		t.Helper()
		if !lines.Scan() || lines.Text() != want {
			t.Fatalf("the server printed %q, want %q", lines.Text(), want)
		}
	}
	p := &process{dir: t.TempDir(), pid: server.Process.Pid, quit: make(chan struct{}), ended: make(chan struct{})}
	noWait, cancel := context.WithCancel(t.Context())
	cancel()
	stop := func(signal syscall.Signal) {
		t.Helper()
		if err := p.stop(noWait, signal); !errors.Is(err, context.Canceled) {
			t.Fatalf("stop: %v", err)
		}
	}
	expect("ready")
	stop(syscall.SIGTERM)
	expect("TERM")
	stop(syscall.SIGTERM)
	stop(syscall.SIGWINCH) // The shell handles pending signals in the order of their numbers.
	expect("WINCH")
}

// TestStopDuringRecovery checks that stop sends no SIGTERM to a server that is already shutting
// down for a recovery, whichever manager started the server.
func TestStopDuringRecovery(t *testing.T) {
	const script = `trap 'echo TERM' TERM; trap 'echo WINCH' WINCH; echo ready; while :; do sleep 0.01; done`
	for name, inherited := range map[string]bool{"child": false, "inherited": true} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			supervise := func() *process {
				return newProcess("sh", "", dir, []string{"-c", script, dir}, hclog.NewNullLogger(), func() {})
			}
			await := func(line string) (log string) {
				t.Helper()
				poll.True(t, time.Minute, "the server prints "+line, func() bool {
					b, _ := os.ReadFile(filepath.Join(dir, logFile)) // It is missing at first.
					log = string(b)
					return strings.Contains(log, line)
				})
				return log
			}
			p := supervise()
			defer func() { _ = p.stop(t.Context(), syscall.SIGKILL) }() // Only the context can fail it.
			await("ready")
			if inherited {
				p.detach()
				p = supervise()
			}
			if err := os.WriteFile(filepath.Join(dir, orderFile), []byte("1"), 0o600); err != nil {
				t.Fatal(err)
			}
			p.ordered <- struct{}{}
			await("TERM")
			noWait, cancel := context.WithCancel(t.Context())
			cancel()
			for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGWINCH} {
				if err := p.stop(noWait, signal); !errors.Is(err, context.Canceled) {
					t.Fatalf("stop: %v", err)
				}
			}
			if log := await("WINCH"); strings.Count(log, "TERM") != 1 {
				t.Errorf("the server printed %q, want one TERM", log)
			}
		})
	}
}
