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

// Scripts that the configuration of a Sentinel names, run as Redis runs them: with arguments and without a shell, one after
// the other as long as there is room, killed after a minute, and again if they end by a signal or say so with the exit code 1.

const (
	maxScripts        = 256 // that wait or run
	maxRunningScripts = 16
	maxScriptRuns     = 10 // of one
	exitRetry         = 1
	exitNoProgram     = 2 // what Redis's child ends with if the script can't be executed
)

// script is one call.
type script struct {
	argv    []string
	runs    int
	running bool
	pid     int
	at      time.Time // when it began, or is to begin again
}

// scripts are the calls of a process.
type scripts struct {
	times  *sentinelTimes
	notify func(channel, text string) // Publishes an event.

	wg   sync.WaitGroup // one goroutine for each that runs
	mu   sync.Mutex
	all  []*script
	over bool
	next *time.Timer // for what waits to be run again
}

// add has a script called. If too many wait, the oldest of them is dropped.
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

// beginLocked begins what may run now.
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
			s.wg.Go(func() { s.run(one) }) // ends with the script, which has only so much time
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

// run calls a script once and decides what becomes of it.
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
			_ = cmd.Process.Kill() // it may have ended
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

// exitOf returns how a process has ended.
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

// close begins nothing any more, and gives what runs a moment. As in Redis a script that takes longer outlives the process.
func (s *scripts) close() {
	s.mu.Lock()
	s.over = true
	if s.next != nil {
		s.next.Stop()
	}
	s.mu.Unlock()
	done := make(chan struct{})
	go func() { // ends with the scripts, or the process
		s.wg.Wait()
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(time.Second):
	}
}

// count returns how many scripts run, and how many there are.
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
