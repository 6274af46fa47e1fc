package lock

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// WatchdogCommand is the hidden subcommand of quorate that calls RunWatchdog.
const WatchdogCommand = "lock-watchdog"

// A watchdog is a process that kills the program's group at the deadline, or when the pipe from
// this process closes. Each line on that pipe has the group's ID and a deadline. Deadlines are
// readings of the system's monotonic clock, so a delayed line cannot extend them.
type watchdog struct {
	pid   int
	pipe  *os.File
	close func() // Ends the watchdog without triggering it.
}

// startWatchdog starts the watchdog in its own session, out of reach of signals to this job.
func startWatchdog() (*watchdog, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer r.Close()
	cmd := &exec.Cmd{
		Path: self, Args: []string{"quorate", WatchdogCommand, strconv.Itoa(os.Getpid())},
		Stdin: r, SysProcAttr: &syscall.SysProcAttr{Setsid: true},
	}
	ready, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		w.Close()
		return nil, err
	}
	dog := &watchdog{pid: cmd.Process.Pid, pipe: w, close: sync.OnceFunc(func() {
		_ = cmd.Process.Kill() // It may have exited already.
		_ = cmd.Wait()
		w.Close()
	})}
	if _, err := ready.Read(make([]byte, 1)); err != nil {
		dog.close()
		return nil, err
	}
	return dog, nil
}

// arm sets the deadline. It never blocks, and ignores errors: if the watchdog is dead or suspended,
// this process still enforces the deadline.
func (w *watchdog) arm(group int, deadline time.Time) {
	// In this order, a pause between the two clock readings makes the deadline earlier.
	line := fmt.Appendln(nil, group, int64(systemClock()+time.Until(deadline)))
	if raw, err := w.pipe.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _, _ = unix.Write(int(fd), line) })
	}
}

// RunWatchdog is the main function of the watchdog process.
func RunWatchdog(in io.Reader, ready io.Writer) error {
	signal.Ignore(forwarded...) // A service manager signals all processes of a service.
	if _, err := fmt.Fprintln(ready); err != nil {
		return err
	}
	if group := awaitDeadline(in, systemClock); group > 1 {
		return syscall.Kill(-group, syscall.SIGKILL)
	}
	return nil
}

// awaitDeadline returns when the latest deadline passes or in ends. The result is the process
// group, or 0 if none was named.
func awaitDeadline(in io.Reader, clock func() time.Duration) (group int) {
	type message struct {
		group    int
		deadline time.Duration
	}
	messages := make(chan message)
	// Ends with the input or with the process.
	go func() {
		defer close(messages)
		for {
			var m message
			if _, err := fmt.Fscanln(in, &m.group, &m.deadline); err != nil {
				return
			}
			messages <- m
		}
	}()
	var expired <-chan time.Time
	for {
		select {
		case m, ok := <-messages:
			if !ok {
				return group
			}
			group, expired = m.group, time.After(m.deadline-clock())
		case <-expired:
			return group
		}
	}
}

// systemClock reads a monotonic clock that all processes share.
func systemClock() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // Every supported system has this clock.
	return time.Duration(now.Nano())
}
