package operations

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/quorate/quorate/test/e2e/internal/e2e"
	"github.com/quorate/quorate/test/harness"
)

// TestDaemon checks that daemonize yes returns immediately and leaves a server with a pidfile and a
// log. SIGTERM stops the server and removes the pidfile.
func TestDaemon(t *testing.T) {
	t.Parallel()
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	ports, err := harness.FreePorts(1, 0)
	e2e.Must(t, err)
	dir := t.TempDir()
	pidfile, logfile := filepath.Join(dir, "server.pid"), filepath.Join(dir, "server.log")
	start := func(pidfile, logfile string) (string, error) {
		out, err := exec.Command(binary, "--port", strconv.Itoa(ports[0]), "--dir", dir, "--daemonize", "yes",
			"--pidfile", pidfile, "--logfile", logfile).CombinedOutput()
		return string(out), err
	}
	if out, err := start(pidfile, filepath.Join(dir, "missing", "server.log")); err == nil || !strings.Contains(out, "Can't open the log file") {
		t.Errorf("a log that can't be opened: %v, %q", err, out)
	}

	// If the pidfile cannot be written, the server logs that and still runs.
	for n, place := range []string{pidfile, filepath.Join(dir, "missing", "server.pid")} {
		if out, err := start(place, logfile); err != nil || out != "" {
			t.Fatalf("%v, %q", err, out)
		}
		addr := harness.Addr(ports[0])
		e2e.Eventually(t, "the daemon answers", func() error { _, err := e2e.Ask(addr, "PING"); return err })
		e2e.Eventually(t, "it is ready", func() error {
			log, err := os.ReadFile(logfile)
			if err == nil && strings.Count(string(log), "Ready to accept connections") != n+1 {
				err = fmt.Errorf("log:\n%s", log)
			}
			return err
		})
		pid, err := strconv.Atoi(e2e.InfoField(e2e.Text(t, addr, "INFO", "server"), "process_id"))
		e2e.Must(t, err)
		written, err := os.ReadFile(place)
		if place == pidfile && (err != nil || string(written) != fmt.Sprintln(pid)) {
			t.Errorf("pidfile has %q, %v; the process is %d", written, err, pid)
		}
		// A second server fails to start, and keeps the pidfile of the first.
		if out, err := exec.Command(binary, "--port", strconv.Itoa(ports[0]), "--dir", dir, "--pidfile", place).CombinedOutput(); err == nil {
			t.Errorf("a second server on the port: %s", out)
		}
		if again, err := os.ReadFile(place); place == pidfile && (err != nil || string(again) != string(written)) {
			t.Errorf("then the pidfile has %q, %v", again, err)
		}
		e2e.Must(t, syscall.Kill(pid, syscall.SIGTERM))
		e2e.Eventually(t, "the daemon ends", func() error {
			if err := syscall.Kill(pid, 0); err == nil && !isZombie(pid) {
				return fmt.Errorf("process %d runs", pid)
			}
			return nil
		})
		if _, err := os.Stat(place); err == nil {
			t.Errorf("%s is still there", place)
		}
	}
	log, err := os.ReadFile(logfile)
	if err != nil || strings.Count(string(log), "Ready to accept connections") != 2 || strings.Count(string(log), "no pidfile") != 1 {
		t.Errorf("%v, log:\n%s", err, log)
	}
}

// isZombie reports whether a process has exited but has not been reaped. A daemon's parent is init,
// or any process in a container, and may be slow to reap it.
func isZombie(pid int) bool {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && strings.Contains(string(stat), ") Z ")
}

// TestDaemonInput checks that a daemon keeps the directives that can be read only once.
func TestDaemonInput(t *testing.T) {
	t.Parallel()
	binary, err := harness.Quorate{}.Binary()
	if err != nil {
		t.Skip(err)
	}
	for name, script := range map[string]string{
		"dash":          `cat conf | "$0" "$@" -`,
		"piped":         `cat conf | "$0" /dev/stdin "$@"`,
		"redirected":    `"$0" /dev/stdin "$@" <conf`,
		"substitution":  `"$0" <(cat conf) "$@"`,
		"include":       `"$0" "$@" --include <(cat conf)`,
		"FIFO":          `mkfifo fifo; cat conf >fifo & "$0" fifo "$@"`,
		"included FIFO": `mkfifo fifo; echo include fifo >outer; cat conf >fifo & "$0" outer "$@"`,
	} {
		t.Run(name, func(t *testing.T) {
			ports, err := harness.FreePorts(1, 0)
			e2e.Must(t, err)
			dir := t.TempDir()
			// The text exceeds a pipe's buffer. The warning about everysec rereads the file.
			text := strings.Repeat("# comment\n", 20000) + "appendfsync everysec\nrequirepass secret\xff\n"
			e2e.Must(t, os.WriteFile(filepath.Join(dir, "conf"), []byte(text), 0o600))
			cmd := exec.Command("bash", "-c", script, binary, "--port", strconv.Itoa(ports[0]),
				"--daemonize", "yes", "--pidfile", "pid", "--logfile", "log")
			cmd.Dir = dir
			if out, err := cmd.CombinedOutput(); err != nil {
				t.Fatalf("%v, %q", err, out)
			}
			var pid int
			e2e.Eventually(t, "the pidfile is written", func() error {
				written, err := os.ReadFile(filepath.Join(dir, "pid"))
				if err == nil {
					pid, err = strconv.Atoi(strings.TrimSpace(string(written)))
				}
				return err
			})
			defer e2e.Eventually(t, "the daemon ends", func() error {
				if err := syscall.Kill(pid, syscall.SIGKILL); err == nil && !isZombie(pid) {
					return fmt.Errorf("process %d runs", pid)
				}
				return nil
			})
			e2e.Eventually(t, "it is ready", func() error {
				log, err := os.ReadFile(filepath.Join(dir, "log"))
				if err == nil && !strings.Contains(string(log), "Ready to accept connections") {
					err = fmt.Errorf("log:\n%s", log)
				}
				return err
			})
			_, err = e2e.Ask(harness.Addr(ports[0]), "AUTH", "secret\xff")
			e2e.Must(t, err)
		})
	}
}
