package config

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
)

// maxIncludeDepth stops a file that includes itself.
const maxIncludeDepth = 16

var (
	errBadDirective = errors.New("Bad directive or wrong number of arguments")
	errIncludeDepth = errors.New("Too many nested include files")
)

// textReader replaces ReadText for configuration files.
type textReader interface {
	ReadText(path string) (string, error)
}

// Load builds the configuration: defaults, then the file and what it includes,
// then stdin if the command line has "-", then the options. The last one to set
// a directive wins. Errors are a *LoadError, or plain when a file can't be read.
// If stdin has a method like [ReadText], files are read through it.
func Load(in Invocation, stdin io.Reader, options Options) (*Config, error) {
	for _, name := range options.Supported {
		mustFind(name)
	}
	options.Supported = slices.Clone(options.Supported)
	options.files, _ = stdin.(textReader)
	defaults, err := defaultSettings()
	if err != nil {
		return nil, err
	}
	if options.Sentinel {
		defaults.Port, defaults.ProtectedMode = SentinelPort, false // as in Redis: others must reach a Sentinel
	}
	c := &Config{options: options, path: in.File, defaults: defaults}
	var content strings.Builder
	if in.File != "" {
		text, err := options.readFile(in.File)
		if err != nil {
			return nil, err
		}
		content.WriteString(text)
	}
	if in.Stdin {
		text, err := io.ReadAll(stdin)
		if err != nil {
			return nil, fmt.Errorf("read configuration from standard input: %w", err)
		}
		decoded, err := DecodeText(text)
		if err != nil {
			return nil, fmt.Errorf("read configuration from standard input: %w", err)
		}
		appendBlock(&content, decoded)
	}
	if in.Options != "" {
		content.WriteString("\n" + in.Options) // even after a line's end: errors count lines as in Redis
	}
	s, err := options.parse(content.String(), defaults)
	if err == nil && options.Isolated && s.RequirePass == "" {
		defaults.ProtectedMode = false
		s, err = options.parse(content.String(), defaults)
	}
	if err != nil {
		return nil, err
	}
	c.current.Store(s)
	return c, nil
}

// appendBlock starts text on a line of its own.
func appendBlock(b *strings.Builder, text string) {
	if text == "" {
		return
	}
	if b.Len() > 0 && !strings.HasSuffix(b.String(), "\n") {
		b.WriteByte('\n')
	}
	b.WriteString(text)
}

func (o *Options) readFile(path string) (string, error) {
	read := ReadText
	if o.files != nil {
		read = o.files.ReadText
	}
	text, err := read(path)
	if err != nil {
		return "", fileError{fmt.Errorf("Fatal error, can't open config file '%s': %w", clipFront(path, 400), err)}
	}
	return text, nil
}

// parse reads a whole configuration on top of the defaults.
func (o *Options) parse(content string, defaults *Settings) (*Settings, error) {
	s := defaults.clone()
	l := loader{options: o, s: s, defaults: defaults}
	l.lines(content, "", 0)
	if o.Sentinel {
		var bad []Problem
		s.Sentinel, bad = readSentinel(l.sentinel)
		l.problems = append(l.problems, bad...)
	}
	if len(l.problems) == 0 {
		if err := s.validate(); err != nil {
			l.problems = []Problem{{Err: err}}
		}
	}
	if len(l.problems) > 0 {
		return nil, (&LoadError{Version: o.Version, Problems: l.problems}).alone()
	}
	s.savesSeen = false
	return s, nil
}

type loader struct {
	options     *Options
	s, defaults *Settings
	problems    []Problem
	at          Problem        // the line that is being read
	sentinel    []sentinelLine // to be read when all are known
}

// lines reads a file's content and collects what is wrong with it.
func (l *loader) lines(content, file string, depth int) {
	for i, line := range strings.Split(content, "\n") {
		line = trimLine(line)
		if hidesLines(line) {
			l.problems = append(l.problems, Problem{File: file, Line: i + 1, Text: line, Err: errOnlyCR})
			return
		}
		if line == "" || line[0] == '#' {
			continue
		}
		l.at = Problem{File: file, Line: i + 1, Text: line}
		if err := l.line(line, depth); err != nil {
			l.problems = append(l.problems, Problem{File: file, Line: i + 1, Text: line, Err: err})
		}
		if len(l.problems) >= maxProblems {
			return
		}
	}
}

// errOnlyCR is for files of old Macintosh computers: all of one would be a comment, and none of its settings in force.
var errOnlyCR = errors.New("lines must end with a line feed (LF), not a carriage return (CR) alone; convert the file with: tr '\\r' '\\n' <old >new")

// hidesLines reports whether a carriage return in a line was meant to end it. In a setting, it may
// also be quoted, or separate two arguments.
func hidesLines(line string) bool {
	first, rest, found := strings.Cut(line, "\r")
	if !found {
		return false
	}
	comment := strings.HasPrefix(first, "#")
	if words, err := Split(first); !comment && (err != nil || len(words) < 2) {
		return false
	}
	return slices.ContainsFunc(strings.Split(rest, "\r"), func(part string) bool {
		name, _, _ := strings.Cut(strings.ToLower(strings.ReplaceAll(trimLine(part), "\t", " ")), " ")
		if name == "" || name[0] == '#' {
			return name != "" && !comment
		}
		return comment || name == "include" || byName[name] != nil
	})
}

func trimLine(line string) string { return strings.Trim(line, " \t\r\n") }

func (l *loader) line(line string, depth int) error {
	words, err := Split(line)
	if err != nil {
		return err
	}
	if len(words) == 0 { // only \v or \f
		return nil
	}
	name, args := strings.ToLower(words[0]), words[1:]
	d := named(name)
	switch {
	case name == "include" && len(args) == 1:
		return l.include(args[0], depth+1)
	case d == nil:
		return unknown(name)
	case d.flags&foreign != 0:
	case d.flags&multi == 0 && len(args) != 1:
		return errArgCount
	case d.flags&multi != 0 && len(args) == 1 && args[0] != "":
		if args, err = Split(args[0]); err != nil {
			return err
		}
	}
	if name == "sentinel" && l.options.Sentinel {
		if len(args) == 0 {
			return errSentinelLine
		}
		if len(l.sentinel) == maxSentinelLines {
			return errSentinelLines
		}
		l.sentinel = append(l.sentinel, sentinelLine{args, l.at})
		return nil
	}
	return l.options.assign(d, l.s, l.defaults, args, true)
}

// include reads the files that match pattern, a path or a glob pattern, which
// may match nothing. Relative paths start in the working directory of the process.
func (l *loader) include(pattern string, depth int) error {
	if depth > maxIncludeDepth {
		return errIncludeDepth
	}
	paths := []string{pattern}
	if strings.ContainsAny(pattern, "*?[") {
		var err error
		if paths, err = filepath.Glob(pattern); err != nil {
			return err
		}
	}
	for _, path := range paths {
		content, err := l.options.readFile(path)
		if err != nil {
			return err
		}
		l.lines(content, path, depth)
	}
	return nil
}
