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
		return fmt.Errorf("%s panicked:\n%s", p.name, found)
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
