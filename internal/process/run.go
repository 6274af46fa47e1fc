// Package process integrates a server process with the operating system. It handles daemon mode,
// the service manager, logging, the pidfile, and the limits on files and memory. [Run] wraps the
// life of the process.
//
// The package also tunes the Go runtime: it returns unused memory to the system, and uses fewer
// processors while other programs keep them busy.
package process

import (
	"errors"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/quorate/quorate/config"
)

// Run is the life of a process that serves: in the background if the configuration says so, with its log, in which it says why
// it ends.
func Run(cfg *config.Config, serve func(log hclog.Logger) error) error {
	s := cfg.Current()
	// First, so that who starts a daemon hears of a log that can't be written.
	log, closeLog, err := openLog(cfg)
	if err != nil {
		return err
	}
	defer closeLog()
	if s.Daemonize && !isDaemon() && !SupervisedBy(s, hclog.NewNullLogger()).active() {
		return daemonize(s)
	}
	ignoreSignals()
	if err := serve(log); err != nil {
		return sayWhy(err, s, log)
	}
	return nil
}

// saidError is an error that is in the log already, where the log is what a person reads.
type saidError struct{ error }

// Unwrap is for errors.As.
func (e saidError) Unwrap() error { return e.error }

// ExitStatus returns the status with which the process ends after an error: 1, unless the error has one of its own.
func ExitStatus(err error) int {
	if own := (interface{ ExitStatus() int })(nil); errors.As(err, &own) {
		return own.ExitStatus()
	}
	return 1
}

// sayWhy logs why the server ends, and returns the error for who has started it, who sees the log
// if that is standard output.
func sayWhy(err error, s *config.Settings, log hclog.Logger) error {
	log.Error("cannot continue: " + Brief(err))
	if s.LogFile == "" {
		return saidError{err}
	}
	return err
}

// Brief returns an error's text without the middle of what is very long, such as a path that was meant to be something else:
// the beginning says what failed and the end why.
func Brief(err error) string {
	const head, tail = 1000, 300
	text := err.Error()
	if len(text) <= head+tail {
		return text
	}
	return strings.ToValidUTF8(text[:head], "") + "..." + strings.ToValidUTF8(text[len(text)-tail:], "")
}

// InLog reports whether whoever has started the process can read the error in the log already.
func InLog(err error) bool { return errors.As(err, &saidError{}) }
