package backups

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/manager/backups/plan"
	"github.com/quorate/quorate/manager/jobs"
)

// This file tests and lists backup locations. Networks and mounts differ between machines, so a
// machine with a replica of the database does this, by running a short subcommand of this program.

// Question is a request to test or list a backup location.
type Question struct {
	Database int            `json:"database"` // 0 if there is no database yet
	Location *plan.Location `json:"location"`
	// Test writes, reads and deletes a small file instead of listing the backups.
	Test bool `json:"test,omitempty"`
}

// Places inspects backup locations from a suitable machine.
type Places interface {
	// Look runs the request on a machine with a replica of the database, and returns the command's
	// output.
	Look(ctx context.Context, q *Question) (string, error)
}

// LooksIn is the timeout for inspecting a location.
const LooksIn = 8 * time.Second

// errorPrefix matches the subcommand's name at the start of an error. It is stripped, because the
// user did not type that command.
var errorPrefix = regexp.MustCompile(`^quorate [a-z]+: `)

// killDelay is how long a canceled command may take to exit before it is killed.
const killDelay = time.Second

// Looker inspects backup locations from this machine.
type Looker struct {
	Dir     string // the manager's directory
	Program string
}

// Look runs the command for q and returns its standard output. If the command fails, the error is
// the last line of its standard error.
func (l *Looker) Look(ctx context.Context, q *Question) (string, error) {
	dir, err := l.secrets()
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir) // a later call removes any leftovers
	to, err := q.Location.Hand(dir, filepath.Join(l.Dir, "backups"), "")
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(ctx, LooksIn)
	defer cancel()
	c := exec.CommandContext(ctx, l.Program, q.args(to)...)
	var out, said bytes.Buffer
	c.Stdout, c.Stderr, c.Dir, c.Env = &out, &said, dir, append(append(os.Environ(), "TMPDIR="+dir), plan.Env(dir, q.Location)...)
	c.Cancel = func() error { return c.Process.Signal(syscall.SIGTERM) }
	c.WaitDelay = killDelay
	if err = c.Run(); err == nil {
		return out.String(), nil
	}
	lines := strings.Split(strings.TrimSpace(said.String()), "\n")
	why := errorPrefix.ReplaceAllString(jobs.Clean(strings.TrimSpace(lines[len(lines)-1])), "")
	switch {
	case ctx.Err() != nil:
		return "", fmt.Errorf("no response within %s. %s", LooksIn, why)
	case why == "":
		return "", err
	}
	return "", errors.New(why)
}

func (q *Question) args(to string) []string {
	if q.Test {
		return []string{"backup", "--to", to, "--test"}
	}
	return []string{"verify", "--from", to, "--json"}
}

// secrets creates a private directory for credentials. It also deletes the directories that killed
// managers have left behind.
func (l *Looker) secrets() (string, error) {
	all := filepath.Join(l.Dir, "places")
	if err := os.MkdirAll(all, 0o700); err != nil {
		return "", err
	}
	entries, err := os.ReadDir(all)
	if err != nil {
		return "", err
	}
	for _, e := range entries {
		if at, err := e.Info(); err == nil && time.Since(at.ModTime()) > 10*LooksIn {
			err = os.RemoveAll(filepath.Join(all, e.Name()))
			if err != nil {
				return "", err
			}
		}
	}
	return os.MkdirTemp(all, "")
}
