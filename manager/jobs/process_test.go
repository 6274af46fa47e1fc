package jobs

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorate/quorate/test/poll"
)

// TestMain lets the test's program be the supervisor, as the real one is.
func TestMain(m *testing.M) {
	if len(os.Args) == 4 && os.Args[1] == "manager" && os.Args[2] == Word {
		ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
		defer stop()
		if err := Supervise(ctx, os.Args[3]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

// begin starts a shell script as a job, which ends with the test.
func begin(t *testing.T, script string, silent time.Duration) (dir string) {
	t.Helper()
	dir = filepath.Join(t.TempDir(), "job")
	again(t, dir, script, silent)
	t.Cleanup(func() {
		if err := Stop(context.Background(), dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

func again(t *testing.T, dir, script string, silent time.Duration) {
	t.Helper()
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if err := Start(dir, program, Spec{Program: "/bin/sh", Args: []string{"-c", script}, Silent: silent}); err != nil {
		t.Fatal(err)
	}
}

// until waits for a job's status.
func until(t *testing.T, dir, what string, is func(Status) bool) Status {
	t.Helper()
	var result Status
	poll.NoError(t, time.Minute, what, func() error {
		s := Look(dir)
		if is(s) {
			result = s
			return nil
		}
		return fmt.Errorf("status: %+v", s)
	})
	return result
}

func ended(s Status) bool { return s.Outcome != nil }

// file waits for what a script writes into a file.
func file(t *testing.T, path string) string {
	t.Helper()
	var result string
	poll.NoError(t, time.Minute, "the file is written", func() error {
		if b, err := os.ReadFile(path); err == nil && strings.HasSuffix(string(b), "\n") {
			result = strings.TrimSpace(string(b))
			return nil
		}
		return fmt.Errorf("%s is missing or incomplete", path)
	})
	return result
}

// lives reports whether a process is there.
func lives(t *testing.T, pid string) bool {
	t.Helper()
	n, err := strconv.Atoi(pid)
	if err != nil {
		t.Fatal(err)
	}
	return syscall.Kill(n, 0) == nil
}

// TestJob: a job says how far it is, and has a result; it runs once, however often it is started.
func TestJob(t *testing.T) {
	const script = `echo run >> runs; echo "copying: 40% of 3 GiB" >&2; until [ -e go ]; do sleep 0.01; done; echo '{"keys": 3}'`
	dir := begin(t, script, 0)
	s := until(t, dir, "it says how far it is", func(s Status) bool { return s.Percent == 40 })
	if !s.Running || !s.Begun || s.Said != "copying: 40% of 3 GiB" {
		t.Errorf("%+v", s)
	}
	again(t, dir, script, 0)
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s = until(t, dir, "it ends", ended)
	if s.Running || s.Outcome.Problem != "" || s.Outcome.Output != "{\"keys\": 3}\n" {
		t.Errorf("%+v, %+v", s, s.Outcome)
	}
	again(t, dir, script, 0)
	if runs := file(t, filepath.Join(dir, "runs")); runs != "run" || Look(dir).Running {
		t.Errorf("it has run again: %s", runs)
	}
}

// TestFails: the last line says why.
func TestFails(t *testing.T) {
	dir := begin(t, `echo begins >&2; echo "the disk is broken" >&2; exit 1`, 0)
	if o := until(t, dir, "it ends", ended).Outcome; o.Problem != "the disk is broken" || o.Output != "" {
		t.Errorf("%+v", o)
	}
	if dir = begin(t, "exit 3", 0); until(t, dir, "it ends", ended).Outcome.Problem != "exit status 3" {
		t.Errorf("%+v", Look(dir).Outcome)
	}
}

// TestStop: nothing of a job lives when it was called off, neither a child of its program nor one whose supervisor was killed. It has no outcome, and can begin again.
func TestStop(t *testing.T) {
	dir := begin(t, `sleep 1000 > /dev/null 2>&1 & echo $$ > program; wait`, 0)
	program := file(t, filepath.Join(dir, "program"))
	if err := Stop(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	if s := Look(dir); s.Running || s.Outcome != nil || !s.Begun || lives(t, program) {
		t.Errorf("%+v", s)
	}
	again(t, dir, `echo $$ > second; exec sleep 1000`, 0)
	program = file(t, filepath.Join(dir, "second"))
	supervisor, err := os.ReadFile(filepath.Join(dir, lockFile))
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(string(supervisor))
	if err != nil {
		t.Fatal(err)
	}
	if err := syscall.Kill(pid, syscall.SIGKILL); err != nil { // it is our child's
		t.Fatal(err)
	}
	if err := Remove(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Error(err)
	}
	poll.True(t, time.Minute, "the job's program has ended", func() bool {
		return !lives(t, program)
	})
}

// TestHangs: a program that says nothing is ended; one that says something isn't.
func TestHangs(t *testing.T) {
	dir := begin(t, "echo waits >&2; exec sleep 1000", 300*time.Millisecond)
	if o := until(t, dir, "it is ended", ended).Outcome; !strings.Contains(o.Problem, "produced no output for 300ms") {
		t.Errorf("%+v", o)
	}
}

// TestWithoutEnd: neither the log nor the result of a job grows without limit.
func TestWithoutEnd(t *testing.T) {
	dir := begin(t, `exec yes "a line of its log" >&2`, 0)
	until(t, dir, "its log has begun anew", func(Status) bool {
		_, err := os.Stat(filepath.Join(dir, logFile+rotatedSuffix))
		return err == nil
	})
	for range 50 {
		for _, name := range []string{logFile, logFile + rotatedSuffix} {
			if at, err := os.Stat(filepath.Join(dir, name)); err == nil && at.Size() > 2*maxLog {
				t.Fatalf("%s has %d bytes", name, at.Size())
			}
		}
		time.Sleep(time.Millisecond)
	}
	if b, err := ReadLog(dir, 100); err != nil || len(b) != 100 || !strings.Contains(string(b), "\na line of its log\n") {
		t.Errorf("%q, %v", b, err)
	}
	if s := Look(dir); s.Said == "" || !s.Running {
		t.Errorf("%+v", s)
	}
	dir = begin(t, "yes", 0)
	if o := until(t, dir, "it is cut off", ended).Outcome; !strings.Contains(o.Problem, "the job's result exceeds") {
		t.Errorf("%+v", o)
	}
}

// TestFullDisk: the log is left out, and the job is done when its outcome could be written down.
func TestFullDisk(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "job")
	blocked := filepath.Join(dir, outcomeFile+".blocked")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink("/dev/full", filepath.Join(dir, logFile)); err != nil {
		t.Skip(err)
	}
	// A directory in the outcome's place has the same effect as a disk without room.
	again(t, dir, `mkdir -p `+outcomeFile+`/x; echo said >&2; echo done; echo 1 > `+blocked, 0)
	file(t, blocked)
	for range 20 {
		if s := Look(dir); !s.Running || s.Outcome != nil {
			t.Fatalf("%+v", s)
		}
		time.Sleep(time.Millisecond)
	}
	if err := os.RemoveAll(filepath.Join(dir, outcomeFile)); err != nil {
		t.Fatal(err)
	}
	if o := until(t, dir, "there is room again", ended).Outcome; o.Output != "done\n" || o.Problem != "" {
		t.Errorf("%+v", o)
	}
}

// TestNotByHand: the supervisor begins only where a manager has locked the directory.
func TestNotByHand(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, lockFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	program, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(program, "manager", Word, dir).CombinedOutput(); err == nil || !strings.Contains(string(out), "only a manager can start jobs") {
		t.Errorf("%v: %s", err, out)
	}
}

// TestStartWhileFinishing checks that a job that ends while Start waits does not run again.
func TestStartWhileFinishing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		lock, err := os.Create(filepath.Join(dir, lockFile))
		if err == nil {
			err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX)
		}
		if err != nil {
			t.Fatal(err)
		}
		started := make(chan error)
		go func() { started <- Start(dir, filepath.Join(dir, "missing"), Spec{}) }()
		synctest.Wait()
		if err := errors.Join(os.WriteFile(filepath.Join(dir, outcomeFile), []byte("{}"), 0o600), lock.Close()); err != nil {
			t.Error(err)
		}
		if err := <-started; err != nil {
			t.Errorf("the job was started again: %v", err)
		}
	})
}
