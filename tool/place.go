package tool

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/quorate/quorate/tool/backup"
	"github.com/quorate/quorate/tool/backup/place"
)

// This file resolves the backup locations in --to and --from. Each is a path, a URL, or @FILE for a
// file with either in its first line. @FILE keeps credentials off the command line, which other
// users can see.

const placeWarning = "Warning: other users of this machine may see a password in a URL on the command line, and the shell may save it in its history. " +
	"Put the URL in a file and pass @FILE, or set " + place.PasswordVariable + " in the environment."

// placeOf resolves a location argument to a path or URL. If the argument contains a secret, placeOf
// hides it from ps, and warns unless quiet is set.
func placeOf(text string, progress io.Writer, quiet bool) (string, error) {
	if file, named := strings.CutPrefix(text, "@"); named && !exists(text) {
		return placeIn(file, progress)
	}
	if !place.Secret(text) {
		return text, nil
	}
	own := strings.Clone(text)
	hide([]string{text})
	if !quiet {
		fmt.Fprintln(progress, placeWarning)
	}
	return own, nil
}

// sources holds the values of --from: one backup, or several RDB files that form one data set.
type sources struct {
	set   *call
	all   []string
	first string
	more  []string
}

// sourcesOf adds --from to f.
func sourcesOf(f *call) *sources {
	s := &sources{set: f}
	f.Func("from", "Read from `LOCATION`: a path, a URL or @FILE. An RDB file may be compressed with gzip. Repeat the option for RDB files that form one data set", add(&s.all))
	return s
}

// complete validates the values and resolves each with placeOf.
func (s *sources) complete(series string, progress io.Writer, quiet bool) error {
	if len(s.all) == 0 || s.all[0] == "" {
		return misused(s.set, "--from is missing")
	}
	if series != "" && len(s.all) > 1 {
		return misused(s.set, "--series cannot be combined with more than one --from")
	}
	for i, text := range s.all {
		own, err := placeOf(text, progress, quiet)
		if err != nil {
			return fmt.Errorf("quorate %s: %w", s.set.Name(), err)
		}
		s.all[i] = own
	}
	s.first, s.more = s.all[0], s.all[1:]
	return nil
}

// shown describes the sources for display, without credentials.
func (s *sources) shown() string {
	text := place.Shown(s.first)
	if len(s.more) > 0 {
		text += fmt.Sprintf(" and %d more", len(s.more))
	}
	return text
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// placeIn reads the location for @FILE, and warns if other users can access the file.
func placeIn(file string, progress io.Writer) (string, error) {
	line, open, err := place.Named(file)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("cannot read the location from the file %s, which is missing: for a path that starts with @, write ./@%[1]s", file)
	}
	if open {
		fmt.Fprintf(progress, "Warning: other users of this machine can read %s, which may contain credentials: protect it with chmod 600.\n", file)
	}
	return line, err
}

// tryPlace is "backup --test".
func tryPlace(ctx context.Context, to string, timeout float64, out, progress io.Writer) error {
	if err := place.Try(ctx, to, backup.Single(to), placeOptions(timeout, progress), func(step string) { fmt.Fprintln(out, step+": yes") }); err != nil {
		return fmt.Errorf("quorate backup: %w", err)
	}
	fmt.Fprintf(out, "%s can store backups\n", place.Shown(to))
	return nil
}
