package harness

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/quorate/quorate/internal/panics"
)

var (
	errPanicked = errors.New("panicked")
	errExited   = errors.New("has exited by itself")
)

// crashed reports whether err shows that a process panicked, or exited for any reason other than an
// occupied port. Such a failure must not be retried, even during the set-up.
func crashed(err error) bool {
	return errors.Is(err, errPanicked) ||
		errors.Is(err, errExited) && !strings.Contains(err.Error(), "already in use")
}

// Panicked returns an error with the stack if the log of any start shows a panic that no test
// provoked, whether or not the process survived it.
func (p *Process) Panicked() error {
	log, err := os.ReadFile(p.LogPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if found := findPanic(log); found != "" {
		return fmt.Errorf("%s %w:\n%s", p.name, errPanicked, found)
	}
	return nil
}

// findPanic returns the log from its first unprovoked panic on, up to a limit, or "".
func findPanic(log []byte) string {
	const limit = 6000
	at := 0
	for b := range bytes.Lines(log) {
		line := string(b)
		if (strings.HasPrefix(line, "panic: ") || strings.Contains(line, panics.Message) ||
			strings.Contains(line, "a command panicked: ")) && !strings.Contains(line, panics.ProvokedPrefix) {
			return string(log[at:min(at+limit, len(log))])
		}
		at += len(line)
	}
	return ""
}
