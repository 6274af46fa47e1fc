package e2e

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/simulation"
)

// Tool returns the path of an installed program such as redis-cli, or skips the test.
func Tool(t *testing.T, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Skipf("%s is not installed", name)
	}
	return path
}

// RunTool runs a program and returns its combined output.
func RunTool(stdin, path string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, path, args...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// RunQuorate runs a subcommand of quorate and returns its standard output. The error includes its
// standard error.
func RunQuorate(args ...string) (string, error) {
	binary, err := harness.Binary()
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), 4*Timeout)
	defer cancel()
	var out, bad Output
	if harness.Simulated() {
		err = simulation.Tool(ctx, args, &out, &bad)
	} else {
		cmd := exec.CommandContext(ctx, binary, args...)
		cmd.Stdout, cmd.Stderr = &out, &bad
		err = cmd.Run()
	}
	if err != nil {
		return out.String(), fmt.Errorf("%w: %s", err, bad.String())
	}
	return out.String(), nil
}

// MustRun is like RunQuorate. The command must succeed and print every string in want.
func MustRun(t *testing.T, args []string, want ...string) string {
	t.Helper()
	out, err := RunQuorate(args...)
	if err != nil {
		t.Fatalf("quorate %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	for _, w := range want {
		if !strings.Contains(out, w) {
			t.Errorf("quorate %s: no %q in\n%s", strings.Join(args, " "), w, out)
		}
	}
	return out
}

// MustFail is like RunQuorate. The command must fail with the given text.
func MustFail(t *testing.T, want string, args ...string) {
	t.Helper()
	if out, err := RunQuorate(args...); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("quorate %s: %v, want %q\n%s", strings.Join(args, " "), err, want, out)
	}
}

// Output is a buffer that a test can read while a program writes to it.
type Output struct {
	mu sync.Mutex
	b  strings.Builder
}

func (w *Output) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.b.Write(p)
}

func (w *Output) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.b.String()
}

// Has returns an error unless the output contains s.
func (w *Output) Has(s string) error {
	if got := w.String(); !strings.Contains(got, s) {
		return fmt.Errorf("no %q in %q", s, got)
	}
	return nil
}
