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

// Only a machine can say whether it reaches a place, and what is there: networks and mounted directories differ. So a machine with a copy of the database is
// asked, and runs a command of this program that ends soon.

// Question is what a machine is to find out about a place.
type Question struct {
	Database int            `json:"database"` // 0: one that is to be made
	Location *plan.Location `json:"location"`
	// Test has it write, read and delete a small file there. Else it lists the backups.
	Test bool `json:"test,omitempty"`
}

// Places is who asks a machine.
type Places interface {
	// Look returns what a command has written about a place, on a machine that has a copy of the database.
	Look(ctx context.Context, q *Question) (string, error)
}

// LooksIn is how long a machine may take to answer.
const LooksIn = 8 * time.Second

// command is how errors of this program begin: people who read them haven't typed it.
var command = regexp.MustCompile(`^quorate [a-z]+: `)

// endsIn is how long a command may take to end when nobody waits for it any more.
const endsIn = time.Second

// Looker answers questions on one machine.
type Looker struct {
	Dir     string // of the manager
	Program string
}

// Look runs the command for a question, and returns what it has written. An error is its last line.
func (l *Looker) Look(ctx context.Context, q *Question) (string, error) {
	dir, err := l.secrets()
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir) // what is left is deleted by the next one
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
	c.WaitDelay = endsIn
	if err = c.Run(); err == nil {
		return out.String(), nil
	}
	lines := strings.Split(strings.TrimSpace(said.String()), "\n")
	why := command.ReplaceAllString(jobs.Clean(strings.TrimSpace(lines[len(lines)-1])), "")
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

// secrets returns a new directory that only its owner can read. Those of managers that were killed in the middle are deleted.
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
