package lock

import (
	"errors"
	"fmt"
	"io/fs"
	"os/exec"
	"syscall"
)

// This file defines the exit status of "quorate lock", which runs a program under a lease. It
// passes on the program's own status, and uses special ones to tell a calling script that the key
// was taken, that the lease was lost, or that the program could not start.

// Exit statuses. The first two are from sysexits.h, and the others are those of a shell.
const (
	statusTaken       = 75
	statusLost        = 76
	statusCannotStart = 126
	statusNotFound    = 127
	statusSignaled    = 128 // Plus the signal's number.
)

// A failure is an error with its own exit status.
type failure struct {
	error
	status int
}

func (f failure) ExitStatus() int { return f.status }

// A programStatus is the non-zero exit status of the program.
type programStatus int

func (s programStatus) Error() string   { return fmt.Sprintf("exit status %d", int(s)) }
func (s programStatus) ExitStatus() int { return int(s) }

// signalStatus is the status that a shell reports for a process that sig has ended.
func signalStatus(sig syscall.Signal) programStatus { return statusSignaled + programStatus(sig) }

// signaled reports whether s is the status of some signal, unlike the 255 of a failed ssh.
func (s programStatus) signaled() bool {
	const lastSignal = 64
	return s > statusSignaled && s <= signalStatus(lastSignal)
}

// statusOf is the status that a shell reports for a process that has ended.
func statusOf(status syscall.WaitStatus) programStatus {
	if status.Signaled() {
		return signalStatus(status.Signal())
	}
	return programStatus(status.ExitStatus())
}

// IsProgramStatus reports whether err is the program's own exit status.
func IsProgramStatus(err error) bool { return errors.As(err, new(programStatus)) }

// startError is the failure for a program that could not be started.
func startError(err error) error {
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return failure{err, statusNotFound}
	}
	return failure{err, statusCannotStart}
}
