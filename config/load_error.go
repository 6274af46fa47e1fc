package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/quorate/quorate/internal/suggest"
)

// LoadError says what is wrong with a configuration: all of its bad lines at once, so that
// a file of another server needs one round of changes and not one for each line.
type LoadError struct {
	Version  string
	Problems []Problem // at least one, in the order of the lines
}

// Problem is a bad line of the configuration, or, with Line 0, what is wrong with the whole.
type Problem struct {
	File string // the included file the line is in, "" for the main configuration
	Line int    // counted from 1; options of the command line count on after the file
	Text string // the line without surrounding white space
	Err  error
}

const (
	// maxMessage is how long the message may be, in bytes: it must not scroll its own
	// beginning away, whatever the file is.
	maxMessage = 1000
	// maxProblems ends the reading of a file that is no configuration at all.
	maxProblems = 100
)

// Error implements error. One bad line is reported as redis-server does; of several that
// would be too long together the last ones have only their names.
func (e *LoadError) Error() string {
	head := fmt.Sprintf("\n*** FATAL CONFIG FILE ERROR (Quorate %s) ***\n", e.Version)
	blocks := make([]string, len(e.Problems))
	for i, p := range e.Problems {
		blocks[i] = p.String()
	}
	if text := head + strings.Join(blocks, "\n"); len(text) <= maxMessage {
		return text
	}
	names := make([]string, len(e.Problems))
	for i, p := range e.Problems {
		name, _, _ := strings.Cut(p.Text, " ")
		names[i] = fmt.Sprintf("%d (%s)", p.Line, clip(name, 48))
	}
	for full := len(blocks) - 1; full > 0; full-- {
		text := head + strings.Join(blocks[:full], "\n") + "\nAlso refused: line " + strings.Join(names[full:], ", line ")
		if len(text) <= maxMessage {
			return text
		}
	}
	text, left := head+blocks[0]+"\nAlso refused: ", len(names)-1
	for _, name := range names[1:] {
		if len(text)+len(name) > maxMessage-len("line , and 100 more") {
			break
		}
		text += "line " + name + ", "
		left--
	}
	return fmt.Sprintf("%sand %d more", text, left)
}

// Unwrap returns the causes.
func (e *LoadError) Unwrap() []error {
	errs := make([]error, len(e.Problems))
	for i, p := range e.Problems {
		errs[i] = p.Err
	}
	return errs
}

// String prints the problem as redis-server does, in a few hundred bytes at the most.
func (p Problem) String() string {
	place := ""
	if p.Line > 0 {
		place = fmt.Sprintf("Reading the configuration file, at line %d", p.Line)
		if p.File != "" {
			place += " of '" + clipFront(p.File, 150) + "'"
		}
		place += "\n>>> '" + clip(p.Text, 200) + "'\n"
	}
	return place + clip(p.Err.Error(), 400) + p.suggestion()
}

// suggestion returns a line that names the directive that was probably meant, or "" if the line
// starts with a valid directive or there is no obvious candidate.
func (p Problem) suggestion() string {
	words := strings.Fields(p.Text)
	if !errors.Is(p.Err, errBadDirective) || len(words) == 0 || byName[strings.ToLower(words[0])] != nil {
		return ""
	}
	closest := suggest.Closest(words[0], slices.Collect(maps.Keys(byName)))
	if len(closest) == 0 || len(closest) > 3 {
		return ""
	}
	slices.Sort(closest)
	return "\nDid you mean " + strings.Join(closest, " or ") + "?"
}

// clip returns text, at most n bytes of it, and none that a terminal would obey.
func clip(text string, n int) string {
	text = printable(text)
	if len(text) <= n {
		return text
	}
	for n -= len("..."); !utf8.RuneStart(text[n]); n-- {
	}
	return text[:n] + "..."
}

// clipFront is clip for paths, whose end says most.
func clipFront(text string, n int) string {
	text = printable(text)
	if len(text) <= n {
		return text
	}
	at := len(text) - n + len("...")
	for ; !utf8.RuneStart(text[at]); at++ {
	}
	return "..." + text[at:]
}

func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r == utf8.RuneError || !unicode.IsPrint(r) && r != '\n' && r != '\t' {
			return '?'
		}
		return r
	}, text)
}

// fileError is about a whole file that can't be read; it is printed alone, as redis-server
// does.
type fileError struct{ error }

// alone returns the error of a file that can't be read if there is no other, else e.
func (e *LoadError) alone() error {
	var file fileError
	if len(e.Problems) == 1 && errors.As(e.Problems[0].Err, &file) {
		return file.error
	}
	return e
}
