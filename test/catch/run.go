package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/test/harness"
)

// limit is how long one run of tests may take. It exceeds their own timeouts, so that they report
// what they were waiting for.
const limit = "3m"

// binaries are the tests of packages, built with the tag "hooks".
type binaries struct {
	root   string // of the module
	dir    string
	server string // that some of them start
}

// build builds the tests that the entries name, and the server that some of them start.
func build(entries []entry) (*binaries, error) {
	root, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		return nil, fmt.Errorf("look for the module: %w", err)
	}
	b := &binaries{root: strings.TrimSpace(string(root))}
	if b.dir = *dirFlag; b.dir == "" {
		if b.dir, err = os.MkdirTemp("", "catch-"); err != nil {
			return nil, err
		}
	}
	if slices.ContainsFunc(entries, startsServers) {
		if b.server, err = harness.Hooked(); err != nil {
			b.remove()
			return nil, err
		}
	}
	built := map[string]bool{}
	for _, e := range entries {
		for _, s := range e.tests {
			if built[s.pkg] {
				continue
			}
			built[s.pkg] = true
			cmd := exec.Command("go", "test", "-c", "-tags", "hooks", "-ldflags=-s -w", "-o", b.path(s.pkg), "./"+s.pkg)
			cmd.Dir = b.root
			if out, err := cmd.CombinedOutput(); err != nil {
				b.remove()
				return nil, fmt.Errorf("build the tests of %s: %w\n%s", s.pkg, err, out)
			}
		}
	}
	return b, nil
}

func startsServers(e entry) bool {
	return slices.ContainsFunc(e.tests, func(s tests) bool { return s.pkg == processTests })
}

func (b *binaries) path(pkg string) string {
	return filepath.Join(b.dir, strings.ReplaceAll(pkg, "/", "-")+".test")
}

// remove deletes the built tests, unless they are to stay.
func (b *binaries) remove() {
	if *dirFlag == "" {
		_ = os.RemoveAll(b.dir) // what is left is in the directory for temporary files
	}
}

// control runs all tests once without a bug: a test that fails all the same finds nothing.
func (b *binaries) control(entries []entry) error {
	var all []tests
	seen := map[string]bool{}
	for _, e := range entries {
		for _, s := range e.tests {
			for _, name := range strings.Split(s.run, "|") {
				if key := s.pkg + " " + name; !seen[key] {
					seen[key] = true
					all = append(all, tests{s.pkg, name})
				}
			}
		}
	}
	var mu sync.Mutex
	var errs []error
	each(len(all), func(i int) {
		by, out := b.run(all[i], "")
		if by == "" && !bytes.Contains(out, []byte("--- PASS: ")) {
			by = "no test has this name"
		}
		if by != "" {
			mu.Lock()
			defer mu.Unlock()
			errs = append(errs, fmt.Errorf("%s in %s fails without a bug: %s\n%s", all[i].run, all[i].pkg, by, tail(out)))
		}
	})
	return errors.Join(errs...)
}

// finding says what found a bug.
type finding struct {
	by   string // "": nothing
	took time.Duration
}

// find runs an entry's tests with its bug until one fails.
func (b *binaries) find(e entry) (f finding) {
	began := time.Now()
	for _, s := range e.tests {
		by, out := b.run(s, e.bug)
		if by == "" {
			continue
		}
		if f.by = by + " (" + s.pkg + ")"; *logsFlag != "" {
			name := strings.ReplaceAll(string(e.bug), "/", "-") + ".log"
			if err := os.WriteFile(filepath.Join(*logsFlag, name), out, 0o600); err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
		}
		break
	}
	f.took = time.Since(began)
	fmt.Fprintf(os.Stderr, "%5.1f s  %s: %s\n", f.took.Seconds(), e.bug, f.by)
	return f
}

var (
	failed  = regexp.MustCompile(`^--- FAIL: (\w+)`)
	running = regexp.MustCompile(`^=== RUN +(\w+)`)
)

// run runs tests with a bug, or without one, and returns the name of the first that fails, "" if none does.
func (b *binaries) run(s tests, bug planted.Bug) (by string, out []byte) {
	cmd := exec.Command(b.path(s.pkg), "-test.run", "^("+s.run+")$", "-test.v", "-test.failfast", "-test.timeout", limit)
	cmd.Dir = filepath.Join(b.root, s.pkg)
	cmd.Env = append(os.Environ(), "QUORATE_PLANTED="+string(bug), "QUORATE_BIN="+b.server)
	out, err := cmd.CombinedOutput()
	if err == nil {
		return "", out
	}
	last := "the process"
	for lines := bufio.NewScanner(bytes.NewReader(out)); lines.Scan(); {
		if m := failed.FindSubmatch(lines.Bytes()); m != nil {
			return string(m[1]), out
		}
		if m := running.FindSubmatch(lines.Bytes()); m != nil {
			last = string(m[1])
		}
	}
	if bytes.Contains(out, []byte("panic: test timed out")) {
		return last + ", which doesn't end", out
	}
	return last + ", whose process ends", out
}

// tail returns the end of a test's output.
func tail(out []byte) []byte { return out[max(0, len(out)-2000):] }
