package servers

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/quorate/quorate/internal/fsutil"
)

// Releases lie side by side, each in a directory with its version and the beginning of its checksum. So a server that is started again runs what
// it has run, until its database is upgraded, whatever was installed meanwhile.

// programFile is the program's name in its directory.
const programFile = "quorate"

// keep puts a program beside the others, unless it is there, and returns the name of its directory.
func keep(dir, program, version string) (string, error) {
	from, err := os.Open(program)
	if err != nil {
		return "", err
	}
	defer from.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, from); err != nil {
		return "", err
	}
	id := version + "-" + hex.EncodeToString(sum.Sum(nil))[:12]
	path := filepath.Join(dir, id, programFile)
	if _, err := os.Stat(path); err == nil {
		return id, nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return "", err
	}
	if err := copyProgram(from, path); err != nil {
		return "", fmt.Errorf("save a copy of the executable: %w", err)
	}
	return id, nil
}

func ignore(err error) error {
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}

func copyProgram(from *os.File, path string) error {
	if _, err := from.Seek(0, io.SeekStart); err != nil {
		return err
	}
	o := fsutil.Options{Temp: path + ".new", Mode: 0o700, Durability: fsutil.SyncContent}
	if err := ignore(os.Remove(o.Temp)); err != nil { // A leftover would keep its mode.
		return err
	}
	to, err := fsutil.Create(path, o)
	if err != nil {
		return err
	}
	if _, err := io.Copy(to, from); err != nil {
		return errors.Join(err, to.Abort())
	}
	return to.Commit()
}

// Newest returns the release that this manager has brought.
func (s *Set) Newest() string { return s.newest }

// Releases returns those that servers here can run.
func (s *Set) Releases() []string {
	entries, err := os.ReadDir(s.programs)
	if err != nil {
		return nil
	}
	var all []string
	for _, e := range entries {
		if _, err := os.Stat(filepath.Join(s.programs, e.Name(), programFile)); err == nil {
			all = append(all, e.Name())
		}
	}
	return all
}

// program returns the path of a release. One that isn't here, as this machine was away during an upgrade, is replaced by the newest.
func (s *Set) program(release string) string {
	if release == "" || strings.ContainsAny(release, "/\\") {
		release = s.newest
	}
	path := filepath.Join(s.programs, release, programFile)
	if _, err := os.Stat(path); err != nil {
		path = filepath.Join(s.programs, s.newest, programFile)
	}
	return path
}

// Program returns the path of this manager's own, which stays when another one is installed.
func (s *Set) Program() string { return s.program("") }

// Prune deletes releases that no server is to run any more.
func (s *Set) Prune(used map[string]bool) {
	for _, id := range s.Releases() {
		if id != s.newest && !used[id] {
			if err := os.RemoveAll(filepath.Join(s.programs, id)); err != nil {
				s.log.Warn("cannot delete an old release", "release", id, "reason", err)
			}
		}
	}
}
