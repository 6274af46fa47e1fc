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

// A process that runs once has a directory. Between it and the manager stands a supervisor, which is the same program: it outlives the manager that has
// started it, so that the next one finds out how the process has ended.
//
// Whoever belongs to a job holds the lock of its directory, as they inherit the file that is locked. So a job runs exactly as long as somebody has the
// lock: it can't begin twice, and a process ID that the system has given away again deceives nobody. To look for the process in a list was turned down
// for that reason.

// Files in a job's directory.
const (
	specFile    = "job.json"
	lockFile    = "pid" // locked by the job's processes; the supervisor's ID, which is that of their group
	outcomeFile = "outcome.json"
	logFile     = "log"
	tempDir     = "tmp" // TMPDIR of the program: the packaged manager cannot write to /tmp
)

// lockFD is where the supervisor and the program have the locked file.
const lockFD = 3

const (
	lookEvery  = 20 * time.Millisecond
	stopsIn    = 10 * time.Second // a program that is told to
	killedIn   = stopsIn + 5*time.Second
	lockedFor  = 100 * time.Millisecond // by somebody who only looks
	maxProblem = 1000                   // bytes
)

// Spec is what a job runs.
type Spec struct {
	Program string   `json:"program"`
	Args    []string `json:"args"`
	Env     []string `json:"env,omitempty"` // besides the manager's
	// Silent is for how long it may write nothing before it counts as hanging, and is ended. 0: for ever.
	Silent time.Duration `json:"silent,omitempty"`
}

// Outcome is how a program has ended by itself.
type Outcome struct {
	Ended time.Time `json:"ended"`
	// Output is what it has written to its standard output.
	Output string `json:"output,omitempty"`
	// Problem is why it has failed; "": it hasn't.
	Problem string `json:"problem,omitempty"`
}

// Status is how a job is. If it neither runs nor has an outcome it was interrupted, or never began.
type Status struct {
	Begun   bool     `json:"begun"` // its program may have done something
	Running bool     `json:"running"`
	PID     int      `json:"pid,omitempty"` // of its supervisor; 0 also when that has just begun
	Outcome *Outcome `json:"outcome,omitempty"`
	// Said is the last line of its log, and Percent the last such figure in it.
	Said    string `json:"said,omitempty"`
	Percent int    `json:"percent,omitempty"`
}

// Start has a supervisor run a job in a directory. It does nothing if the job runs, or has ended by itself. supervisor is this program.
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
	defer lock.Close() // which the supervisor has then
	for began := time.Now(); ; time.Sleep(lookEvery) {
		err := syscall.Flock(int(lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			break
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) {
			return fmt.Errorf("lock %s: %w", lock.Name(), err)
		}
		if time.Since(began) > lockedFor {
			return nil
		}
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
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // else it would get the signals of the manager's terminal
	if err := c.Start(); err != nil {
		return err
	}
	go func() { _ = c.Wait() }() // ends with the supervisor, or with the manager: else a dead one would stay in the system's list
	return nil
}

// Look returns how the job in a directory is.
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

// Runs reports whether a process of the job lives.
func Runs(dir string) bool {
	f, err := os.Open(filepath.Join(dir, lockFile))
	if err != nil {
		return false
	}
	defer f.Close() // and with it the lock
	return errors.Is(syscall.Flock(int(f.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK)
}

// supervisor returns the process ID of a job's supervisor, 0 if it hasn't written that yet.
func supervisor(dir string) int {
	b, err := os.ReadFile(filepath.Join(dir, lockFile))
	pid, _ := strconv.Atoi(string(b)) // 0 is none
	if err != nil || pid <= 1 {
		return 0
	}
	return pid
}

// Stop ends a job, and returns when none of its processes lives. The job has no outcome then, unless it was faster.
func Stop(ctx context.Context, dir string) error {
	asked := false
	for began := time.Now(); Runs(dir); {
		group := supervisor(dir)
		signal := syscall.Signal(0) // is it there?
		if !asked {
			signal = syscall.SIGTERM // a second one would end the program before it has cleaned up
		}
		if group != 0 {
			asked = true
			if errors.Is(syscall.Kill(group, signal), syscall.ESRCH) || time.Since(began) > killedIn { // somebody has killed the supervisor, or it hangs
				_ = syscall.Kill(-group, syscall.SIGKILL) // they may have ended
			}
		}
		if !retry.Sleep(ctx, lookEvery) {
			return ctx.Err()
		}
	}
	return nil
}

// RemoveTemp deletes the temporary files of a job that is not running. They may contain a copy of a
// database. The supervisor deletes them itself unless it is killed.
func RemoveTemp(dir string) error { return os.RemoveAll(filepath.Join(dir, tempDir)) }

// Remove ends a job, and deletes its directory.
func Remove(ctx context.Context, dir string) error {
	if err := Stop(ctx, dir); err != nil {
		return err
	}
	return os.RemoveAll(dir)
}
