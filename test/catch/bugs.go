package main

import (
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"strings"
)

// This file reads the planted bugs, which the directory bugs lists by subject. A bug looks like
// this:
//
//	# An optional comment.
//	bug: a follower confirms a read with only the leader and itself
//	test: test/sim TestFollowerReadInMinority
//	file: store/follower_confirm.go
//	- if need <= 0 {
//	+ if need <= 0 || PLANTED {
//
// Each "test:" line names a package and some of its tests. They are tried in this order until one
// fails. Each "file:" line begins an edit, written as in a diff: "- " marks original text, "+ "
// faulty text, and two spaces text that belongs to both. PLANTED stands for a condition that is true
// while this bug is enabled. While it is false, the faulty text must behave like the original.
//
// The original text must occur exactly once in its file. It may begin and end within a line, and
// its indentation does not matter. Keep it short, so that it survives changes to the code around it.
// Patch files would need no parser, but their context and line numbers go out of date much sooner.

//go:embed bugs/*.txt
var bugFiles embed.FS

// placeholder stands for a bug's switch in its faulty text.
const placeholder = "PLANTED"

// A bug is a deliberate fault. It violates an invariant of docs/architecture.md or of a package
// comment, or disables the workaround for a bug in a library.
type bug struct {
	sentence string // What the program does wrong. It identifies the bug.
	tests    []tests
	edits    []edit
}

// tests names some of a package's tests.
type tests struct {
	pkg   string
	names []string
}

// An edit replaces one place in a source file.
type edit struct {
	at               string // Where the edit is defined, as FILE:LINE.
	file             string // Relative to the module.
	original, faulty []string
}

// readBugs returns the bugs in the files bugs/*.txt.
func readBugs(files fs.FS) (bugs []bug, err error) {
	names, err := fs.Glob(files, "bugs/*.txt")
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		text, err := fs.ReadFile(files, name)
		if err != nil {
			return nil, err
		}
		var subject []bug
		for i, line := range strings.Split(string(text), "\n") {
			at := fmt.Sprintf("%s:%d", name, i+1)
			if sentence, ok := strings.CutPrefix(line, "bug: "); ok {
				subject = append(subject, bug{sentence: sentence})
			} else if line == "" || line[0] == '#' {
				continue
			} else if len(subject) == 0 || !subject[len(subject)-1].addLine(at, line) {
				return nil, fmt.Errorf("%s: unexpected line %q: see bugs.go for the format", at, line)
			}
		}
		bugs = append(bugs, subject...)
	}
	return bugs, checkComplete(bugs)
}

// addLine adds a line of the bug's definition, and reports whether it is valid there.
func (b *bug) addLine(at, line string) bool {
	switch words := strings.Fields(line); {
	case strings.HasPrefix(line, "test: ") && len(words) > 2:
		b.tests = append(b.tests, tests{pkg: words[1], names: words[2:]})
		return true
	case strings.HasPrefix(line, "file: ") && len(words) == 2:
		b.edits = append(b.edits, edit{at: at, file: words[1]})
		return true
	case len(b.edits) == 0 || len(line) < 3:
		return false
	}
	e, text := &b.edits[len(b.edits)-1], strings.TrimSpace(line[2:])
	switch line[:2] {
	case "- ":
		e.original = append(e.original, text)
	case "+ ":
		e.faulty = append(e.faulty, text)
	case "  ":
		e.original, e.faulty = append(e.original, text), append(e.faulty, text)
	default:
		return false
	}
	return true
}

// checkComplete requires a sentence of its own, a test and a switch of each bug.
func checkComplete(bugs []bug) error {
	var errs []error
	seen := map[string]bool{}
	for _, b := range bugs {
		switched := false
		for _, e := range b.edits {
			switched = switched || strings.Contains(strings.Join(e.faulty, "\n"), placeholder)
		}
		switch {
		case seen[b.sentence]:
			errs = append(errs, fmt.Errorf("the bug %q is defined twice", b.sentence))
		case len(b.tests) == 0:
			errs = append(errs, fmt.Errorf("the bug %q names no test", b.sentence))
		case !switched:
			errs = append(errs, fmt.Errorf("the bug %q has no edit with %s", b.sentence, placeholder))
		}
		seen[b.sentence] = true
	}
	return errors.Join(errs...)
}
