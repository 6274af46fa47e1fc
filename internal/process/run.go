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

// Run opens the log, daemonizes if configured, and calls serve. It logs and returns serve's error.
func Run(cfg *config.Config, serve func(log hclog.Logger) error) error {
	s := cfg.Current()
	// Open the log before daemonizing, so that the user sees the error if that fails.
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
		return logExitReason(err, s, log)
	}
	return nil
}

// loggedError marks an error that has been logged to standard output.
type loggedError struct{ error }

// Unwrap is for errors.As.
func (e loggedError) Unwrap() error { return e.error }

// ExitStatus returns the exit status for err: the result of its ExitStatus method, or else 1.
func ExitStatus(err error) int {
	if own := (interface{ ExitStatus() int })(nil); errors.As(err, &own) {
		return own.ExitStatus()
	}
	return 1
}

// logExitReason logs and returns the error that ends the server. If the log is standard output, it
// marks the error so that the caller does not print it again.
func logExitReason(err error, s *config.Settings, log hclog.Logger) error {
	log.Error("cannot continue: " + Brief(err))
	if s.LogFile == "" && log.GetLevel() != hclog.Off {
		return loggedError{err}
	}
	return err
}

// Brief returns an error's text, and omits the middle if it is very long, as when other data was
// given as a path. The beginning tells what failed, and the end tells why.
func Brief(err error) string {
	const head, tail = 1000, 300
	text := err.Error()
	if len(text) <= head+tail {
		return text
	}
	return strings.ToValidUTF8(text[:head], "") + "..." + strings.ToValidUTF8(text[len(text)-tail:], "")
}

// InLog reports whether Run has already logged err to standard output.
func InLog(err error) bool { return errors.As(err, &loggedError{}) }
