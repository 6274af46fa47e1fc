package tutorial

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/poll"
	"github.com/quorate/quorate/test/ports"
)

// demo is a running "quorate demo".
type demo struct {
	*exec.Cmd
	stdout io.ReadCloser
	stderr bytes.Buffer
	temp   string // its TMPDIR
	port   int
}

func startDemo(t *testing.T, duration string, env ...string) *demo {
	t.Helper()
	port, err := ports.Row(3)
	flaky.Must(t, err)
	d := &demo{temp: t.TempDir(), port: port}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	d.Cmd = exec.CommandContext(ctx, program, "demo", "--duration", duration, "--port", strconv.Itoa(port))
	d.Env, d.Stderr = append(env, "TMPDIR="+d.temp), &d.stderr
	d.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	d.stdout, err = d.StdoutPipe()
	must(t, err)
	must(t, d.Start())
	return d
}

// awaitLoad reads the output until the clients have started to write.
func (d *demo) awaitLoad(t *testing.T) {
	t.Helper()
	for lines := bufio.NewScanner(d.stdout); lines.Scan(); {
		if strings.Contains(lines.Text(), "Writing from") {
			return
		}
	}
	t.Fatalf("the demo ended early: %v\n%s", d.Wait(), &d.stderr)
}

// listening reports whether any node still accepts connections.
func (d *demo) listening() bool {
	for port := d.port; port < d.port+3; port++ {
		if c, err := net.Dial("tcp", "127.0.0.1:"+strconv.Itoa(port)); err == nil {
			_ = c.Close()
			return true
		}
	}
	return false
}

// checkClean fails if the demo, which has exited, left a node or a file behind.
func (d *demo) checkClean(t *testing.T) {
	t.Helper()
	if d.listening() {
		t.Error("a node is still running")
	}
	if files, err := os.ReadDir(d.temp); err != nil || len(files) > 0 {
		t.Errorf("files left behind: %v (%v)", files, err)
	}
}

// TestDemo runs the demo to its end, without a PATH and with variables that would stop a server.
func TestDemo(t *testing.T) {
	t.Parallel()
	d := startDemo(t, "900ms", "QUORATE_FAULT=kill:POINT:1", "REDISCLI_AUTH=wrong")
	out, err := io.ReadAll(d.stdout)
	must(t, err)
	if err := d.Wait(); err != nil || d.stderr.Len() > 0 {
		t.Fatalf("%v\n%s%s", err, out, &d.stderr)
	}
	for _, want := range []string{
		`Killed the primary, node \d, with SIGKILL`, `Acknowledged writes: +[1-9]`,
		`Lost writes: +0\n`, `Pause after the kill: +[\d,]+ ms`,
	} {
		if !regexp.MustCompile(want).Match(out) {
			t.Errorf("no match for %q in:\n%s", want, out)
		}
	}
	if bytes.ContainsRune(out, '\x1b') {
		t.Errorf("escape sequences were written to a pipe: %q", out)
	}
	d.checkClean(t)
}

// TestDemoInterrupted checks that the demo cleans up and fails, however it is interrupted.
func TestDemoInterrupted(t *testing.T) {
	t.Parallel()
	for name, interrupt := range map[string]func(*demo) error{
		// A terminal sends its signals to the whole process group.
		"Ctrl-C":        func(d *demo) error { return syscall.Kill(-d.Process.Pid, syscall.SIGINT) },
		"SIGHUP":        func(d *demo) error { return syscall.Kill(-d.Process.Pid, syscall.SIGHUP) },
		"SIGTERM":       func(d *demo) error { return d.Process.Signal(syscall.SIGTERM) },
		"closed output": func(d *demo) error { return d.stdout.Close() },
	} {
		t.Run(name, func(t *testing.T) {
			if name == "SIGHUP" && signal.Ignored(syscall.SIGHUP) {
				t.Skip("SIGHUP is ignored, as under nohup, and the demo inherits that")
			}
			d := startDemo(t, "5m")
			d.awaitLoad(t)
			must(t, interrupt(d))
			if err := d.Wait(); d.ProcessState.ExitCode() != 1 {
				t.Errorf("got %v, want exit status 1\n%s", err, &d.stderr)
			}
			d.checkClean(t)
		})
	}
}

// TestDemoKilled checks that the nodes do not outlive a demo that had no chance to stop them.
func TestDemoKilled(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has a parent-death signal")
	}
	t.Parallel()
	d := startDemo(t, "5m")
	d.awaitLoad(t)
	if !d.listening() {
		t.Fatal("no node is listening")
	}
	must(t, d.Process.Kill())
	_ = d.Wait() // The error reports the kill.
	poll.True(t, timeout, "all nodes have stopped", func() bool { return !d.listening() })
}
