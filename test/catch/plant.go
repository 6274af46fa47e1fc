package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/test/overlay"
)

// This file generates the sources that contain the bugs. All bugs go into one build, each behind
// its switch, because a build for each would take minutes.

const switchPackage = "github.com/quorate/quorate/test/catch/planted"

// writeOverlay stores an overlay with the bugs in dir.
func writeOverlay(root, dir string, bugs []bug) (*overlay.Overlay, error) {
	files, err := plant(os.DirFS(root), bugs)
	if err != nil {
		return nil, err
	}
	return overlay.Write(root, dir, files)
}

// A replacement is an edit whose original text has been found.
type replacement struct {
	at       string // Where the edit is defined.
	from, to int    // Offsets in the source.
	text     string
}

// plant returns the changed text of each file of the module that the bugs edit.
func plant(module fs.FS, bugs []bug) (map[string][]byte, error) {
	files, replacements := map[string][]byte{}, map[string][]replacement{}
	var errs []error
	for _, b := range bugs {
		for _, e := range b.edits {
			source, err := fs.ReadFile(module, e.file)
			if err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", e.at, err))
				continue
			}
			r, err := e.find(source, b.sentence)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			files[e.file], replacements[e.file] = source, append(replacements[e.file], r)
		}
	}
	for name, source := range files {
		changed, err := replace(source, replacements[name])
		if err == nil {
			files[name], err = overlay.Import(changed, switchPackage)
		}
		errs = append(errs, err)
	}
	return files, errors.Join(errs...)
}

// find locates the original text of an edit of the bug with the given sentence.
func (e edit) find(source []byte, sentence string) (replacement, error) {
	lines := make([]string, len(e.original))
	for i, line := range e.original {
		lines[i] = regexp.QuoteMeta(line)
	}
	found := regexp.MustCompile(strings.Join(lines, `\s+`)).FindAllIndex(source, -1)
	if len(found) != 1 {
		return replacement{}, fmt.Errorf("%s: the original text %q occurs %d times in %s: adapt the bug so that it occurs once",
			e.at, strings.Join(e.original, "\n"), len(found), e.file)
	}
	text := strings.ReplaceAll(strings.Join(e.faulty, "\n"), placeholder, "planted.On("+strconv.Quote(sentence)+")")
	return replacement{at: e.at, from: found[0][0], to: found[0][1], text: text}, nil
}

// replace returns source with the replacements, which must not overlap.
func replace(source []byte, replacements []replacement) (changed []byte, err error) {
	slices.SortFunc(replacements, func(a, b replacement) int { return a.from - b.from })
	var last replacement
	for _, r := range replacements {
		if r.from < last.to {
			return nil, fmt.Errorf("%s: the original text overlaps that of %s: shorten one of them", r.at, last.at)
		}
		changed = append(append(changed, source[last.to:r.from]...), r.text...)
		last = r
	}
	return append(changed, source[last.to:]...), nil
}
