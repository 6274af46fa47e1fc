package console

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/harness"
	"github.com/quorate/quorate/test/machines"
	"github.com/quorate/quorate/test/poll"
)

// machine has a manager and its databases' servers.
type machine struct {
	*harness.Process
	address string
	command func(args ...string) (string, []string) // by which the program is started there
}

// serve starts a server there that no manager knows.
func (m *machine) serve(t *testing.T, port int, secret string, more ...string) *harness.Process {
	t.Helper()
	dir := m.Dir() + "-by-hand-" + strconv.Itoa(port)
	program, args := m.command(append([]string{"--port", strconv.Itoa(port), "--requirepass", secret, "--maxmemory", "50mb", "--dir", dir}, more...)...)
	p := harness.NewProcess(filepath.Base(dir), dir, program, args...)
	t.Cleanup(func() { _ = p.Kill() }) // it may have ended
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	poll.NoError(t, patience, "the server listens", func() error {
		c, err := net.Dial("tcp", net.JoinHostPort(m.address, strconv.Itoa(port)))
		if err == nil {
			_ = c.Close() // it was only to see whether it listens
		}
		return err
	})
	return p
}

// page is where its console is.
func (m *machine) page() string { return "https://" + m.address + ":8443/" }

// off ends everything there, as if the machine had lost its power.
func (m *machine) off() {
	_ = m.Kill() // it may have ended
	files, _ := filepath.Glob(filepath.Join(m.Dir(), "servers", "*", "pid"))
	for _, f := range files {
		b, err := os.ReadFile(f)
		pid, bad := strconv.Atoi(strings.TrimSpace(string(b)))
		line, gone := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "cmdline"))
		if err == nil && bad == nil && gone == nil && strings.Contains(string(line), filepath.Dir(f)) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

// start runs managers that are in no cluster yet.
func start(t *testing.T, n int) []*machine {
	t.Helper()
	if err := machines.Possible(); err != nil {
		t.Skip(err)
	}
	binary, err := harness.Binary()
	if err != nil {
		t.Fatal(err)
	}
	w, err := machines.New(n)
	flaky.Must(t, err)
	dir, err := os.MkdirTemp("", "qb") // t.TempDir has long names, and sockets can't
	if err != nil {
		t.Fatal(err)
	}
	var all []*machine
	t.Cleanup(func() {
		for _, m := range all {
			if t.Failed() {
				t.Logf("%s: %s", m.address, m.LogTail(20))
			}
			m.off()
		}
		if err := w.Close(); err != nil {
			t.Error(err)
		}
		// Servers still write files while they shut down.
		poll.Holds(context.Background(), patience, func() bool { return os.RemoveAll(dir) == nil })
	})
	shared := filepath.Join(dir, "backups") // a disk that all machines have
	if err := os.Mkdir(shared, 0o700); err != nil {
		t.Fatal(err)
	}
	for i := range n {
		name := "m" + strconv.Itoa(i)
		if err := errors.Join(os.Mkdir(filepath.Join(dir, name), 0o700), os.Symlink(shared, filepath.Join(dir, name, "backups"))); err != nil {
			t.Fatal(err)
		}
		command := func(args ...string) (string, []string) { return w.Command(i, binary, args) }
		// The machines have the host names of the course.
		program, args := w.Command(i, "unshare", []string{"--uts", "sh", "-c", `hostname "$0" && exec "$@"`, "re" + strconv.Itoa(i+1), binary,
			"manager", "--dir", filepath.Join(dir, name), "--memory", "2gb"})
		m := &machine{harness.NewProcess(name, filepath.Join(dir, name), program, args...), w.Host(i), command}
		if err := m.Start(); err != nil {
			t.Fatal(err)
		}
		all = append(all, m)
	}
	return all
}
