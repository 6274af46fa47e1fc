package servers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/manager/jobs/jobstest"
	"github.com/quorate/quorate/manager/relay"
	"github.com/quorate/quorate/test/poll"
)

// server behaves as the real one as far as this package sees: it writes its process ID where the configuration says, and ends with SIGTERM, or
// at once if the configuration has the word broken.
//
// Called as "recover" it waits for the file go in the server's directory, and says that there are 3 keys. Called as "manager" it is the test's program,
// which supervises jobs.
const server = `#!/bin/sh
if [ "$1" = manager ]; then exec "$SUPERVISOR" "$@"; fi
if [ "$1" = recover ]; then
	echo >> "$5/runs"
	if [ -e "$5/broken-disk" ]; then echo "the disk is broken" >&2; exit 1; fi
	until [ -e "$5/go" ]; do sleep 0.05; done
	echo '{"keys": 3}'
	exit
fi
while read -r name value; do
	if [ "$name" = pidfile ]; then eval "echo $$ > $value"; fi
done < "$1"
case $(cat "$1") in *broken*) echo "it is broken"; exit 1; esac
trap 'exit 0' TERM
while :; do sleep 0.05; done
`

// TestMain lets the test's program supervise jobs.
func TestMain(m *testing.M) { jobstest.Main(m) }

func open(t *testing.T, dir string) *Set {
	t.Helper()
	own, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("SUPERVISOR", own)
	program := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(program, []byte(server), 0o700); err != nil {
		t.Fatal(err)
	}
	s, err := Open(dir, program, "1.0", hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// until waits for a server's status.
func until(t *testing.T, s *Set, what string, is func(Status) bool) Status {
	t.Helper()
	var result Status
	poll.NoError(t, time.Minute, what, func() error {
		all := s.Status()
		if len(all) == 1 && is(all[0]) {
			result = all[0]
			return nil
		}
		return fmt.Errorf("status: %+v", all)
	})
	return result
}

func running(one Status) bool { return one.Running }

// TestServers: a server goes on without its manager, and the next one finds it. When it dies it is started again.
func TestServers(t *testing.T) {
	dir, err := os.MkdirTemp("", "qs") // sockets have short paths
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	s := open(t, dir)
	if err := s.Run("database-1-1", "", ""); err != nil {
		t.Fatal(err)
	}
	first := until(t, s, "it runs", running)
	until(t, s, "its process ID is there", func(Status) bool { return hasPID(dir) }) // by which the next manager finds it
	s.Leave()
	s = open(t, dir)
	if err := s.Run("database-1-1", "", ""); err != nil {
		t.Fatal(err)
	}
	if again := until(t, s, "it is found", running); again.PID != first.PID {
		t.Errorf("another one was started: %+v, was %+v", again, first)
	}
	p, err := os.FindProcess(first.PID)
	if err == nil {
		err = p.Kill()
	}
	if err != nil {
		t.Fatal(err)
	}
	until(t, s, "it is started again", func(one Status) bool { return one.Running && one.PID != first.PID })
	if err := s.Delete(context.Background(), "database-1-1"); err != nil {
		t.Error(err)
	}
	if names, err := s.Names(); len(names) > 0 || err != nil {
		t.Errorf("%v are left, %v", names, err)
	}
}

func hasPID(dir string) bool {
	b, err := os.ReadFile(filepath.Join(dir, "servers", "database-1-1", pidFile))
	return err == nil && len(b) > 1
}

// TestCrashing: a server that ends again and again is left, with the reason, until its configuration changes.
func TestCrashing(t *testing.T) {
	dir, err := os.MkdirTemp("", "qs")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	s := open(t, dir)
	if err := s.Run("database-1-1", "", "broken"); err != nil {
		t.Fatal(err)
	}
	until(t, s, "it is left", func(one Status) bool {
		return strings.Contains(one.Problem, "will not be restarted") && strings.Contains(one.Problem, "it is broken")
	})
	if err := s.Run("database-1-1", "", "mended"); err != nil {
		t.Fatal(err)
	}
	until(t, s, "it runs", running)
	if err := s.Delete(context.Background(), "database-1-1"); err != nil {
		t.Error(err)
	}
	for _, bad := range []string{"", "..", "../x", "a/b", ".x"} {
		if err := s.Delete(context.Background(), bad); err == nil {
			t.Errorf("%q was deleted", bad)
		}
	}
}

// TestHalfWrittenPID: a server whose pidfile is empty for a moment runs.
func TestHalfWrittenPID(t *testing.T) {
	dir := t.TempDir()
	p, path := orphan(dir, []string{os.Args[0]}), filepath.Join(dir, pidFile) // this test's own process, by its command line
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	found := make(chan int)
	go func() { found <- p.find() }()
	time.Sleep(20 * time.Millisecond) // any moment will do
	if err := os.WriteFile(path, []byte(strconv.Itoa(os.Getpid())), 0o600); err != nil {
		t.Fatal(err)
	}
	if pid := <-found; pid != os.Getpid() {
		t.Errorf("process %d, want %d", pid, os.Getpid())
	}
}

// TestStopWhileStarting checks that stop signals a server whose PID appears only after the call.
func TestStopWhileStarting(t *testing.T) {
	child := exec.CommandContext(t.Context(), "sleep", "20")
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		p := &process{dir: t.TempDir(), quit: make(chan struct{}), ended: make(chan struct{})}
		stopped := make(chan error)
		go func() { stopped <- p.stop(t.Context(), syscall.SIGKILL) }()
		synctest.Wait()
		p.set(child.Process.Pid, "")
		time.Sleep(2 * pollInterval)
		close(p.ended)
		if err := <-stopped; err != nil {
			t.Error(err)
		}
	})
	if child.Wait() == nil {
		t.Error("the server got no signal")
	}
}

// openTemp returns a Set in a new directory whose path is short enough for sockets.
func openTemp(t *testing.T, prefix string) *Set {
	t.Helper()
	dir, err := os.MkdirTemp("", prefix)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	return open(t, dir)
}

// TestStopCancelsRestart checks that a restart starts a new process, unless the server is stopped.
func TestStopCancelsRestart(t *testing.T) {
	const name = "database-1-1"
	s := openTemp(t, "qs")
	if err := s.Run(name, "", ""); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Delete(t.Context(), name) }()
	first := until(t, s, "it runs", running)
	if err := s.Restart(name); err != nil {
		t.Fatal(err)
	}
	until(t, s, "it restarts", func(one Status) bool { return one.Running && one.PID != first.PID })
	if err := errors.Join(s.Restart(name), s.Stop(t.Context(), name)); err != nil {
		t.Fatal(err)
	}
	poll.True(t, time.Minute, "the restart ends", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.restarting) == 0
	})
	if all := s.Status(); len(all) > 0 {
		t.Errorf("the stopped server is back: %+v", all)
	}
}

// TestRelayRetry checks that a crashed relay is retried only if its configuration has changed.
func TestRelayRetry(t *testing.T) {
	s := openTemp(t, "qs")
	for _, want := range []int{1, 0} {
		p := &process{again: make(chan struct{}, 1)}
		s.all[relayName] = p
		if err := s.Relay(&relay.Config{}); err != nil || len(p.again) != want {
			t.Errorf("%d retries, want %d; error %v", len(p.again), want, err)
		}
	}
}

// TestPathWithSpace checks that each path in the configuration file is a single argument.
func TestPathWithSpace(t *testing.T) {
	s := openTemp(t, "q s")
	s.all["a"] = &process{} // Run then only writes the file.
	if err := s.Run("a", "", "port 1"); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(s.dir, "a", configFile))
	if err != nil {
		t.Fatal(err)
	}
	for _, line := range strings.Split(string(text), "\n")[1:] {
		if words, err := config.Split(line); err != nil || len(words) != 2 {
			t.Errorf("%s is read as %q, %v", line, words, err)
		}
	}
}
