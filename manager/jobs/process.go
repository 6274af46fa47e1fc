package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/state"
)

// A job is a one-off task, such as a backup or a recovery. It runs as a separate process, so that
// it can hang or crash without affecting the manager.
//
// This file is the manager's side of a job. The manager starts its own executable as a supervisor,
// which runs the job's program. The supervisor outlives the manager, so a restarted manager can
// still read the outcome.
//
// All processes of a job inherit a locked file, so the job is running exactly as long as the lock
// is held. This prevents two concurrent runs and, unlike a lookup in the process table, is not
// misled by a reused PID.

// Files in a job's directory.
const (
	specFile    = "job.json"
	lockFile    = "pid" // holds the supervisor's PID, which is also the process group ID
	outcomeFile = "outcome.json"
	logFile     = "log"
	tempDir     = "tmp" // TMPDIR of the program: the packaged manager cannot write to /tmp
)

// lockFD is the descriptor of the lock file in the supervisor and in the program.
const lockFD = 3

const (
	pollInterval = 20 * time.Millisecond
	stopTimeout  = 10 * time.Second // between SIGTERM and SIGKILL
	killTimeout  = stopTimeout + 5*time.Second
	lockTimeout  = 100 * time.Millisecond // outlasts the brief lock that Runs takes
	maxProblem   = 1000                   // bytes
)

// Spec is what a job runs.
type Spec struct {
	Program string   `json:"program"`
	Args    []string `json:"args"`
	Env     []string `json:"env,omitempty"` // besides the manager's
	// Silent is how long the program may produce no output before it is stopped as hung. Detection
	// can take twice as long. 0 means no limit.
	Silent time.Duration `json:"silent,omitempty"`
}

// Outcome is the result of a job that succeeded or failed, as opposed to being interrupted.
type Outcome struct {
	Ended time.Time `json:"ended"`
	// Output is the program's standard output, if it succeeded.
	Output string `json:"output,omitempty"`
	// Problem is why the job failed, or "" if it succeeded.
	Problem string `json:"problem,omitempty"`
}

// Status describes a job. If it is not running and has no outcome, it was interrupted or never
// started.
type Status struct {
	Begun   bool     `json:"begun"` // the program may already have had effects
	Running bool     `json:"running"`
	PID     int      `json:"pid,omitempty"` // the supervisor's; 0 until it has written it
	Outcome *Outcome `json:"outcome,omitempty"`
	// Said is the last line of the log, and Percent the last percentage in that line.
	Said    string `json:"said,omitempty"`
	Percent int    `json:"percent,omitempty"`
}

// Start launches a supervisor for the job in dir, unless the job is running or already has an
// outcome. supervisor is the path of the manager's executable.
func Start(dir, supervisor string, s Spec) error {
	if _, err := os.Stat(filepath.Join(dir, outcomeFile)); err == nil {
		return nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	lock, err := os.OpenFile(filepath.Join(dir, lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return err
	}
	defer lock.Close() // the supervisor's inherited descriptor keeps the lock
	for began := time.Now(); ; time.Sleep(pollInterval) {
		err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			break
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return fmt.Errorf("lock %s: %w", lock.Name(), err)
		}
		if time.Since(began) > lockTimeout {
			return nil
		}
	}
	if _, err := os.Stat(filepath.Join(dir, outcomeFile)); err == nil {
		return nil // the job finished while Start waited for the lock
	}
	text, err := json.Marshal(s)
	if err == nil {
		err = errors.Join(lock.Truncate(0), state.WriteFile(filepath.Join(dir, specFile), text))
	}
	if err != nil {
		return err
	}
	c := exec.Command(supervisor, "manager", Word, dir)
	c.Dir, c.ExtraFiles = dir, []*os.File{lock}
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // detach from the signals of the manager's terminal
	if err := c.Start(); err != nil {
		return err
	}
	go func() { _ = c.Wait() }() // reaps the supervisor; ends when it exits
	return nil
}

// Look returns the status of the job in dir.
func Look(dir string) Status {
	s := Status{Running: Runs(dir)}
	s.Said, s.Percent = lastLine(dir) // First, so that a job with output always counts as begun.
	at, err := os.Stat(filepath.Join(dir, lockFile))
	s.Begun = err == nil && at.Size() > 0
	if s.Running {
		s.PID = supervisor(dir)
	}
	if b, err := os.ReadFile(filepath.Join(dir, outcomeFile)); err == nil && !s.Running {
		o := &Outcome{}
		if err := json.Unmarshal(b, o); err != nil {
			o = &Outcome{Problem: fmt.Sprintf("%s is damaged: %v", filepath.Join(dir, outcomeFile), err)}
		}
		s.Outcome = o
	}
	return s
}

// Runs reports whether any process of the job is alive.
func Runs(dir string) bool {
	f, err := os.Open(filepath.Join(dir, lockFile))
	if err != nil {
		return false
	}
	defer f.Close() // releases the lock
	return errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// supervisor returns the process ID of a job's supervisor, 0 if it hasn't written that yet.
func supervisor(dir string) int {
	b, err := os.ReadFile(filepath.Join(dir, lockFile))
	pid, _ := strconv.Atoi(string(b)) // 0 if the file is empty
	if err != nil || pid <= 1 {
		return 0
	}
	return pid
}

// Stop terminates a job and waits for all its processes to exit. The job gets no outcome, unless it
// finishes first.
func Stop(ctx context.Context, dir string) error {
	asked := false
	for began := time.Now(); Runs(dir); {
		group := supervisor(dir)
		signal := syscall.Signal(0) // only checks that the process exists
		if !asked {
			signal = syscall.SIGTERM // only once: a second signal would interrupt the cleanup
		}
		if group != 0 {
			asked = true
			// Kill the whole process group if the supervisor is dead or hung.
			if errors.Is(syscall.Kill(group, signal), syscall.ESRCH) || time.Since(began) > killTimeout {
				_ = syscall.Kill(-group, syscall.SIGKILL) // the processes may have exited
			}
		}
		if !retry.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
	return nil
}

// RemoveTemp deletes the temporary files of a job that is not running. They may contain a copy of a
// database. The supervisor deletes them itself unless it is killed.
func RemoveTemp(dir string) error { return os.RemoveAll(filepath.Join(dir, tempDir)) }

// Remove stops a job and deletes its directory.
func Remove(ctx context.Context, dir string) error {
	if err := Stop(ctx, dir); err != nil {
		return err
	}
	return os.RemoveAll(dir)
}
