package jobs

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/state"
)

// This file is the supervisor: a process between the manager and a job, such as a backup. It
// outlives the manager and writes the job's outcome to a file, so restarting the manager loses
// neither the job nor its result. The supervisor and the job inherit a file lock, which tells any
// manager that the job is still running.

// Word is the subcommand that runs a supervisor: quorate manager job DIR.
const Word = "job"

const (
	maxOutput  = 1 << 20
	retryAfter = 500 * time.Millisecond
	// signalGrace is how long the supervisor waits for a signal of its own after the program fails.
	// A shutdown signals both, possibly the program first, and must not be recorded as a failure.
	signalGrace = 300 * time.Millisecond
)

// Supervise runs the job in dir and stores its outcome. If ctx ends first, it stops the program and
// stores none, because it cannot tell a cancellation from a shutdown of the machine.
//
// It must run in a dedicated process launched by [Start]: it expects the lock at lockFD, and
// finally kills its own process group.
func Supervise(ctx context.Context, dir string) error {
	lock := os.NewFile(lockFD, lockFile)
	there, err := os.Stat(filepath.Join(dir, lockFile))
	if err != nil {
		return err
	}
	if given, err := lock.Stat(); err != nil || !os.SameFile(given, there) {
		return errors.New("only a manager can start jobs")
	}
	// Do not run if the PID cannot be written, as on a full disk, because Stop needs it.
	if _, err := lock.WriteAt([]byte(strconv.Itoa(os.Getpid())), 0); err != nil {
		return err
	}
	b, err := os.ReadFile(filepath.Join(dir, specFile))
	if err != nil {
		return err
	}
	s := Spec{}
	if err := json.Unmarshal(b, &s); err != nil {
		return fmt.Errorf("read %s: %w", filepath.Join(dir, specFile), err)
	}
	defer runtime.KeepAlive(lock) // a finalizer must not unlock before the outcome is stored
	// Kill any processes that the program left behind, because they hold the lock too.
	defer func() {
		if syscall.Getpgrp() == os.Getpid() {
			_ = syscall.Kill(0, syscall.SIGKILL)
		}
	}()
	o := s.run(ctx, dir, lock)
	if o == nil {
		return ctx.Err()
	}
	text, err := json.Marshal(o)
	if err != nil {
		return err
	}
	for { // retry, as on a full disk: the job is not done until its outcome is stored
		if err = state.WriteFile(filepath.Join(dir, outcomeFile), text); err == nil {
			return nil
		}
		if !retry.Sleep(ctx, retryAfter) {
			return err
		}
	}
}

// run runs the program and returns its outcome, or nil if ctx interrupted it.
func (s *Spec) run(ctx context.Context, dir string, lock *os.File) *Outcome {
	quit, cancel := context.WithCancel(ctx)
	defer cancel()
	log := &boundedLog{path: filepath.Join(dir, logFile)}
	defer log.close()
	out := &output{}
	c := exec.CommandContext(quit, s.Program, s.Args...)
	c.Dir, c.Stdout, c.Stderr, c.ExtraFiles = dir, out, log, []*os.File{lock}
	temp, err := filepath.Abs(filepath.Join(dir, tempDir))
	if err == nil {
		err = errors.Join(RemoveTemp(dir), os.Mkdir(temp, 0o700))
	}
	if err != nil {
		return &Outcome{Ended: time.Now().UTC(), Problem: "create the job's temporary directory: " + err.Error()}
	}
	defer os.RemoveAll(temp)                                       // if this fails, the files are deleted with the job's directory
	c.Env = append(append(os.Environ(), "TMPDIR="+temp), s.Env...) // later entries override earlier ones
	c.SysProcAttr = EndsWithParent()
	c.Cancel = func() error { return c.Process.Signal(syscall.SIGTERM) }
	c.WaitDelay = stopTimeout
	var hangs atomic.Bool
	if s.Silent > 0 {
		go func() { // ends with quit
			for wrote := int64(0); ; {
				if !retry.Sleep(quit, s.Silent) {
					return
				}
				now := log.written.Load() + out.written.Load()
				if now == wrote {
					hangs.Store(true)
					cancel()
					return
				}
				wrote = now
			}
		}()
	}
	err = c.Run()
	if err != nil && ctx.Err() == nil {
		retry.Sleep(ctx, signalGrace)
	}
	if ctx.Err() != nil && err != nil {
		return nil
	}
	o := &Outcome{Ended: time.Now().UTC(), Output: string(out.text)}
	said, _ := log.last()
	switch {
	case hangs.Load():
		o.Problem = fmt.Sprintf("the job was stopped because it produced no output for %s", s.Silent)
	case out.full:
		o.Problem = fmt.Sprintf("the job's result exceeds %d bytes", maxOutput)
	case err != nil && said != "":
		o.Problem = said
	case err != nil:
		o.Problem = err.Error()
	}
	if o.Problem != "" {
		o.Output = ""
	}
	return o
}

// output collects a program's standard output. Beyond maxOutput, Write fails, which breaks the pipe
// and so ends the program.
type output struct {
	text    []byte
	full    bool
	written atomic.Int64
}

var errFull = errors.New("output limit exceeded")

func (o *output) Write(b []byte) (int, error) {
	if len(o.text)+len(b) > maxOutput {
		o.full = true
		return 0, errFull
	}
	o.text = append(o.text, b...)
	o.written.Add(int64(len(b)))
	return len(b), nil
}

// Clean makes text safe to store and display. It truncates the text, and replaces invalid UTF-8 and
// ASCII control characters.
func Clean(text string) string {
	if len(text) > maxProblem {
		text = text[:maxProblem]
	}
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
}
