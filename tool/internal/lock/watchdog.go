package lock

// "quorate lock" runs a program while it holds a lease, a lock that expires unless it is renewed.
// The program must stop before another holder can start, even if "quorate lock" is killed or
// suspended. A separate watchdog process therefore enforces a deadline, which each renewal extends.
//
// The watchdog is the program's parent. It kills its descendants at the deadline, or when the
// socket to "quorate lock" closes. Linux's parent-death signal alone would not do: it misses the
// program's children, and is not sent when the parent is suspended.
//
// The watchdog reads a launch, and then a line for each new deadline. Deadlines are readings of the
// system's monotonic clock, so a delayed line cannot extend them. It writes three lines: an empty
// one when it is ready, the program's ID and an error number, and the program's exit status. It
// exits with status 0 once no descendant is left, or when it reads dismissal.

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// WatchdogCommand is the hidden subcommand of quorate that calls RunWatchdog.
const WatchdogCommand = "lock-watchdog"

// dismissal, in place of a deadline, makes the watchdog exit without killing anything.
const dismissal time.Duration = -1

// RunWatchdog is the main function of the watchdog process. fd is its end of the socket.
func RunWatchdog(fd int) error {
	// These are caught and dropped, because the program would inherit it if they were ignored.
	catch(forwarded...)
	catch(syscall.SIGTTIN, syscall.SIGTTOU)
	interrupts := catch(ending...)
	if err := adoptOrphans(); err != nil {
		return err
	}
	socket := openSocket(fd)
	fmt.Fprintln(socket)
	in := bufio.NewReader(socket)
	var l launch
	if l.read(in) != nil {
		return nil // The lease was not acquired.
	}
	t := newTree(os.Getpid())
	program, errno := 0, syscall.EINTR
	if len(interrupts) == 0 && systemClock() < l.deadline {
		program, errno = l.start()
	}
	// The program has inherited the caller's group. From now on, signals to it miss this process.
	_, _ = syscall.Setsid() // It fails only for the leader of a group.
	fmt.Fprintln(socket, program, int(errno))

	gone := make(chan struct{})
	// Ends with the tree or with the process.
	go func() {
		defer close(gone)
		t.reap(func(pid int, status syscall.WaitStatus) {
			if pid == program {
				fmt.Fprintln(socket, int(statusOf(status)))
			}
		})
	}()
	if awaitDeadline(in, l.deadline, systemClock, gone) && !t.kill(gone) {
		return errors.New("quorate lock: the watchdog cannot kill all processes of the program")
	}
	return nil
}

// awaitDeadline returns true when the latest deadline passes or in ends, and false when gone is
// closed or the watchdog is dismissed.
func awaitDeadline(in io.Reader, deadline time.Duration, clock func() time.Duration, gone <-chan struct{}) bool {
	deadlines := make(chan time.Duration)
	// Ends with the input or with the process.
	go func() {
		defer close(deadlines)
		for {
			var next time.Duration
			if _, err := fmt.Fscanln(in, &next); err != nil {
				return
			}
			deadlines <- next
		}
	}()
	for open := true; open; {
		select {
		case deadline, open = <-deadlines:
			if deadline == dismissal {
				return false
			}
		case <-time.After(deadline - clock()):
			return true
		case <-gone:
			return false
		}
	}
	return true
}

// openSocket returns one end of the watchdog's socket, and keeps children from inheriting it.
func openSocket(fd int) *os.File {
	syscall.CloseOnExec(fd)
	_ = syscall.SetNonblock(fd, true) // If fd is invalid, its first use fails too.
	return os.NewFile(uintptr(fd), "socket")
}

// onSystemClock converts t. A pause between the two clock readings makes the result earlier.
func onSystemClock(t time.Time) time.Duration { return systemClock() + time.Until(t) }

// systemClock reads a monotonic clock that all processes share.
func systemClock() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // Every supported system has this clock.
	return time.Duration(now.Nano())
}
