package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/test/catch/planted"
	"github.com/quorate/quorate/test/overlay"
)

// limit is how long one run of tests may take. It exceeds their own timeouts, so that they report
// what they were waiting for.
const limit = 3 * time.Minute

const hooks = "-tags=hooks"

// binaries are programs that contain the planted bugs.
type binaries struct {
	tests  map[string]*overlay.Tests // By package.
	server string                    // "" if no test starts one.
}

// build builds the tests of the chosen bugs, and the server if some of them start it.
func build(o *overlay.Overlay, chosen []bug) (b *binaries, err error) {
	b = &binaries{tests: map[string]*overlay.Tests{}}
	for _, bug := range chosen {
		for _, s := range bug.tests {
			if b.server == "" && startsServers(s.pkg) {
				if b.server, err = o.BuildMain(hooks); err != nil {
					return nil, err
				}
			}
			if b.tests[s.pkg] == nil {
				if b.tests[s.pkg], err = o.BuildTests(s.pkg, hooks); err != nil {
					return nil, err
				}
			}
		}
	}
	return b, nil
}

// startsServers reports whether a package's tests are known to run the server as a process. Others
// may still do so, but then build it within their time limit.
func startsServers(pkg string) bool {
	return strings.HasPrefix(pkg, "test/e2e/") || strings.HasPrefix(pkg, "test/compat") || pkg == "test/regions"
}

// control runs each test once without a bug, because a test that always fails proves nothing.
func (b *binaries) control(chosen []bug) error {
	var all []tests
	seen := map[string]bool{}
	for _, bug := range chosen {
		for _, s := range bug.tests {
			for _, name := range s.names {
				if key := s.pkg + " " + name; !seen[key] {
					seen[key] = true
					all = append(all, tests{s.pkg, []string{name}})
				}
			}
		}
	}
	return each(len(all), func(i int) error {
		r, err := b.run(all[i], "")
		if err == nil && r.Outcome != overlay.Passed {
			end := r.Output[max(0, len(r.Output)-2000):]
			return fmt.Errorf("%s in %s does not pass without a bug: %s\n%s", all[i].names[0], all[i].pkg, r, end)
		}
		return err
	})
}

// A finding says what has detected a bug.
type finding struct {
	by   string // "" if nothing has.
	took time.Duration
}

// find runs a bug's tests with that bug enabled, until one fails.
func (b *binaries) find(bug bug) (f finding, err error) {
	for _, s := range bug.tests {
		r, err := b.run(s, bug.sentence)
		if err != nil {
			return f, err
		}
		if f.took += r.Took; r.Detected() {
			f.by = fmt.Sprintf("%s (%s)", r, s.pkg)
			keepLog(bug, r.Output)
			break
		}
	}
	fmt.Fprintf(os.Stderr, "%5.1f s  %s: %s\n", f.took.Seconds(), bug.sentence, f.by)
	return f, nil
}

// keepLog stores the output of the tests that have detected a bug, if -logs asks for that.
func keepLog(bug bug, output []byte) {
	if *logsFlag == "" {
		return
	}
	name := strings.ReplaceAll(bug.sentence, "/", "-") + ".log"
	if err := os.WriteFile(filepath.Join(*logsFlag, name), output, 0o600); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}

// run runs tests with the bug that has this sentence, or without a bug if it is "".
func (b *binaries) run(s tests, sentence string) (overlay.Result, error) {
	env := []string{planted.Env + "=" + sentence, "QUORATE_BIN=" + b.server}
	return b.tests[s.pkg].Run("^("+strings.Join(s.names, "|")+")$", limit, env)
}

// each calls f for 0 to n-1, as many at a time as -jobs allows, and returns all errors.
func each(n int, f func(int) error) error {
	next, errs := make(chan int), make([]error, n)
	var wg sync.WaitGroup
	for range *jobsFlag {
		wg.Go(func() { // Ends after the last number.
			for i := range next {
				errs[i] = f(i)
			}
		})
	}
	for i := range n {
		next <- i
	}
	close(next)
	wg.Wait()
	return errors.Join(errs...)
}
