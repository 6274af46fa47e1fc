package sentinelapi

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/quorate/quorate/transport"
)

// This file runs the operator's programs for a standalone Sentinel: notification-script after an
// event that needs attention, and client-reconfig-script after a change of primary.
//
// Notification and reconfiguration scripts run as in Redis: without a shell, in order, and up to a
// concurrency limit. A script is killed after a minute, and is retried if it dies from a signal or
// exits with 1.

const (
	maxScripts        = 256 // Queued or running.
	maxRunningScripts = 16
	maxScriptRuns     = 10 // Attempts per invocation.
	exitRetry         = 1
	exitNoProgram     = 2 // Redis's exit code for a script that cannot be executed.
)

// script is one invocation.
type script struct {
	argv    []string
	runs    int
	running bool
	pid     int
	at      time.Time // The start of the current or next attempt.
}

// scripts is the queue of invocations. It is safe for concurrent use.
type scripts struct {
	times  *timings
	notify func(channel, text string) // Publishes an event.

	wg   sync.WaitGroup // One goroutine per running script.
	mu   sync.Mutex
	all  []*script
	over bool
	next *time.Timer // Starts the next retry.
}

// add queues an invocation. If the queue is full, it drops the oldest one that is waiting.
func (s *scripts) add(argv ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.all) == maxScripts {
		if i := slices.IndexFunc(s.all, func(one *script) bool { return !one.running }); i >= 0 {
			s.all = slices.Delete(s.all, i, i+1)
		}
	}
	s.all = append(s.all, &script{argv: argv})
	s.beginLocked()
}

// beginLocked starts the scripts that are due, up to the concurrency limit.
func (s *scripts) beginLocked() {
	if s.over {
		return
	}
	running, now := 0, time.Now()
	for _, one := range s.all {
		if one.running {
			running++
		}
	}
	var soonest time.Time
	for _, one := range s.all {
		switch {
		case one.running || running == maxRunningScripts:
		case one.at.After(now):
			if soonest.IsZero() || one.at.Before(soonest) {
				soonest = one.at
			}
		default:
			one.running, one.at = true, now
			one.runs++
			running++
			s.wg.Go(func() { s.run(one) }) // Ends with the script, which has a timeout.
		}
	}
	if s.next != nil {
		s.next.Stop()
	}
	if !soonest.IsZero() {
		s.next = time.AfterFunc(time.Until(soonest), func() {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.beginLocked()
		})
	}
}

// run executes a script once, and then schedules a retry or removes it from the queue.
func (s *scripts) run(one *script) {
	cmd := &exec.Cmd{Path: one.argv[0], Args: one.argv, Stdout: os.Stdout, Stderr: os.Stderr}
	code, signal := exitNoProgram, 0
	if err := cmd.Start(); err == nil {
		s.mu.Lock()
		one.pid = cmd.Process.Pid
		s.mu.Unlock()
		limit := s.times.get("script-max-runtime")
		kill := time.AfterFunc(limit, func() {
			s.notify("-script-timeout", fmt.Sprintf("%s %d", one.argv[0], cmd.Process.Pid))
			_ = cmd.Process.Kill() // It may have exited already.
		})
		err = cmd.Wait()
		kill.Stop()
		code, signal = exitOf(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	one.running, one.pid = false, 0
	if (signal != 0 || code == exitRetry) && one.runs < maxScriptRuns {
		one.at = time.Now().Add(s.times.get("script-retry-delay") << (one.runs - 1))
	} else {
		s.all = slices.DeleteFunc(s.all, func(other *script) bool { return other == one })
		if signal != 0 || code != 0 {
			s.notify("-script-error", fmt.Sprintf("%s %d %d", one.argv[0], signal, code))
		}
	}
	s.beginLocked()
}

// exitOf returns the exit code or signal in an error of Wait.
func exitOf(err error) (code, signal int) {
	var ended *exec.ExitError
	if !errors.As(err, &ended) {
		return 0, 0
	}
	if status, ok := ended.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return 0, int(status.Signal())
	}
	return ended.ExitCode(), 0
}

// close stops starting scripts, and waits up to a second for running ones. As in Redis, a slower
// script outlives the process.
func (s *scripts) close() {
	s.mu.Lock()
	s.over = true
	if s.next != nil {
		s.next.Stop()
	}
	s.mu.Unlock()
	done := make(chan struct{})
	go func() { // Ends with the scripts or the process.
		s.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(time.Second):
	}
}

// count returns the number of running scripts, and the total including queued ones.
func (s *scripts) count() (running, all int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.all {
		if one.running {
			running++
		}
	}
	return running, len(s.all)
}

// pending implements SENTINEL PENDING-SCRIPTS.
func (s *scripts) pending(c *transport.Session, _ [][]byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c.Array(len(s.all))
	for _, one := range s.all {
		c.Map(5)
		c.BulkString("argv")
		c.Array(len(one.argv))
		for _, a := range one.argv {
			c.BulkString(a)
		}
		state, span, ms := "scheduled", "run-delay", max(time.Until(one.at).Milliseconds(), 0)
		if one.running {
			state, span, ms = "running", "run-time", time.Since(one.at).Milliseconds()
		}
		c.BulkString("flags")
		c.BulkString(state)
		c.BulkString("pid")
		c.BulkString(strconv.Itoa(one.pid))
		c.BulkString(span)
		c.BulkString(strconv.FormatInt(ms, 10))
		c.BulkString("retry-num")
		c.BulkString(strconv.Itoa(one.runs))
	}
}
