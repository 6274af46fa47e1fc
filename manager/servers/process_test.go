package servers

import (
	"bufio"
	"context"
	"errors"
	"os/exec"
	"syscall"
	"testing"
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
