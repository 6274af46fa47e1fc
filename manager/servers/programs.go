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

// Each release's executable is copied to a directory named after its version and a prefix of its
// checksum. A restarted server therefore keeps its release until its database is upgraded, even if
// another release has been installed in the meantime.

// programFile is the name of the executable in a release's directory.
const programFile = "quorate"

// storeRelease copies an executable into its release directory, unless it is already there, and
// returns the name of the release.
func storeRelease(dir, program, version string) (string, error) {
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

// Newest returns this manager's release.
func (s *Set) Newest() string { return s.newest }

// Releases returns the releases that are stored on this machine.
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

// program returns the path of a release's executable. It falls back to the manager's release if
// that one is missing, for example because the machine was down during an upgrade.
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

// Program returns the path of the stored copy of this manager's executable, which installing
// another release does not replace.
func (s *Set) Program() string { return s.program("") }

// Prune deletes all releases except those in used and the manager's own.
func (s *Set) Prune(used map[string]bool) {
	for _, id := range s.Releases() {
		if id != s.newest && !used[id] {
			if err := os.RemoveAll(filepath.Join(s.programs, id)); err != nil {
				s.log.Warn("cannot delete an old release", "release", id, "reason", err)
			}
		}
	}
}
