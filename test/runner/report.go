package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/quorate/quorate/test/flaky"
)

// The statuses of a test. All except retried are actions of "go test -json".
const (
	passed  = "pass"
	failed  = "fail"
	skipped = "skip"
	retried = "flaky"
)

// A result is the outcome of a test or subtest, or of a package if name is empty.
type result struct {
	pkg, name string
	status    string   // Empty if the test did not finish.
	output    []string // Includes the output of failed subtests.
	seconds   float64
	cpu       float64 // The CPU seconds of a package, if its output states them.
	marked    bool    // The test or a subtest reported a failure through package flaky.
	fatal     bool    // There was an unmarked failure, or the package panicked or had a data race.
}

// final reports whether the test failed in a way that a retry must not hide.
func (t *result) final() bool { return t.status == failed && t.fatal }

func (t *result) String() string {
	return strings.TrimSpace(strings.TrimPrefix(t.pkg, "github.com/quorate/quorate/") + " " + t.name)
}

// cost returns the elapsed time, and the CPU time if it is known.
func (t *result) cost() string {
	if t.cpu == 0 {
		return fmt.Sprintf("%.1fs", t.seconds)
	}
	return fmt.Sprintf("%.1fs, %.1fs of CPU", t.seconds, t.cpu)
}

func (t *result) topLevel() bool { return !strings.Contains(t.name, "/") }

// A report holds the results of one or more "go test" commands.
type report struct {
	tests    []*result
	packages []*result
	broken   []*result // Packages that failed to build, or that failed outside a finished test.
}

// An event is one line of "go test -json".
type event struct {
	Action, Package, Test, Output string
	ImportPath, FailedBuild, Key  string
	Elapsed                       float64
}

// cpuLine is the format of the line in which .ci/exec states the CPU time of a test program.
const cpuLine = "CPU seconds: %f %f"

var (
	started = time.Now()
	// message matches the first line of a message from t.Log, t.Skip or t.Error.
	message = regexp.MustCompile(`^\s+\w+\.go:\d+: `)
	crash   = regexp.MustCompile(`^(panic: |fatal error: |WARNING: DATA RACE)`)
	// fromChild matches what package bubble puts before the lines of a simulated test.
	fromChild = regexp.MustCompile(`^\s+\| `)
)

// read consumes the output of "go test -json", and prints progress to out.
func (r *report) read(events *bufio.Reader, out io.Writer) {
	open := map[[2]string]*result{}
	get := func(pkg, name string) *result {
		key := [2]string{pkg, name}
		if open[key] == nil {
			open[key] = &result{pkg: pkg, name: name}
		}
		return open[key]
	}
	for {
		line, err := events.ReadBytes('\n')
		if err != nil {
			return
		}
		var e event
		if json.Unmarshal(line, &e) != nil {
			fmt.Fprintf(out, "%s", line)
			continue
		}
		switch e.Action {
		case "build-output":
			t := get(e.ImportPath, "")
			t.output = append(t.output, e.Output)
		case "attr":
			if e.Key == flaky.Attribute {
				top, _, _ := strings.Cut(e.Test, "/")
				get(e.Package, e.Test).marked, get(e.Package, top).marked = true, true
			}
		case "run", "output":
			t := get(e.Package, e.Test)
			if e.Output != "" && !strings.HasPrefix(e.Output, "=== ") {
				t.output = append(t.output, e.Output)
			}
			if crash.MatchString(e.Output) {
				get(e.Package, "").fatal = true
			}
			var user, system float64
			if _, err := fmt.Sscanf(e.Output, cpuLine, &user, &system); err == nil {
				get(e.Package, "").cpu = user + system
			}
		case passed, failed, skipped:
			t := get(e.Package, e.Test)
			delete(open, [2]string{e.Package, e.Test})
			t.status, t.seconds = e.Action, e.Elapsed
			if e.Test == "" {
				if e.FailedBuild != "" {
					t.output = append(t.output, get(e.FailedBuild, "").output...)
				}
				r.finishPackage(t, open)
				if t.status != skipped {
					r.packages = append(r.packages, t)
					fmt.Fprintf(out, "%7s  %s  %s (%s)\n", time.Since(started).Round(time.Second), t.status, t, t.cost())
				}
				continue
			}
			t.fatal = t.status == failed
			if t.marked {
				t.status = failed
			}
			r.tests = append(r.tests, t)
			switch top, _, _ := strings.Cut(t.name, "/"); {
			case t.status == passed:
				t.output = nil
			case t.status == failed && t.topLevel():
				// Name the test at once, because an interrupted run never prints its summary.
				fmt.Fprintf(out, "%7s  %s  %s\n", time.Since(started).Round(time.Second), t.status, t)
			case t.status == failed:
				parent := get(t.pkg, top)
				parent.output = append(parent.output, t.output...)
			}
		}
	}
}

// finishPackage records a package as broken unless unmarked failures of its tests explain its
// failure.
func (r *report) finishPackage(pkg *result, open map[[2]string]*result) {
	if pkg.status != failed {
		return
	}
	explained := false
	for _, t := range r.with(failed) {
		if t.pkg == pkg.pkg {
			explained = explained || t.fatal
			t.fatal = t.fatal || pkg.fatal
		}
	}
	for _, t := range open {
		if t.pkg == pkg.pkg {
			explained = false
			pkg.output = slices.Concat(pkg.output, []string{t.name + " did not finish\n"}, t.output)
		}
	}
	if !explained || pkg.fatal {
		r.broken = append(r.broken, pkg)
	}
}

// with returns the top-level tests that have the given status.
func (r *report) with(status string) []*result {
	return slices.DeleteFunc(slices.Clone(r.tests), func(t *result) bool {
		return t.status != status || !t.topLevel()
	})
}

// list returns sorted lines with the package, name, status and seconds of each top-level test. The
// line for a whole package has the name "-", and ends with its CPU seconds.
func (r *report) list() string {
	var lines []string
	for _, t := range r.packages {
		lines = append(lines, fmt.Sprintf("%s - %s %.2f %.2f\n", t, t.status, t.seconds, t.cpu))
	}
	for _, t := range r.tests {
		if t.topLevel() {
			lines = append(lines, fmt.Sprintf("%s %s %.2f\n", t, t.status, t.seconds))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "")
}

// summarize prints the full output of failures, followed by a short summary. It returns an error
// if anything failed.
func (r *report) summarize(out io.Writer) error {
	failures, flakes := append(r.with(failed), r.broken...), r.with(retried)
	for _, t := range slices.Concat(flakes, failures) {
		fmt.Fprintf(out, "\n=== Output of %s\n%s", t, strings.Join(t.output, ""))
	}
	r.printSkipped(out)
	printBriefly(out, "Flaky (passed only when retried; each one is a fault to fix):", flakes)
	printBriefly(out, "Failed (the full output is above):", failures)
	fmt.Fprintf(out, "\n%s elapsed, %s of CPU time, %d flaky\n",
		time.Since(started).Round(time.Second), childrenCPU().Round(time.Second), len(flakes))
	fmt.Fprintf(out, "%d passed, %d failed, %d skipped\n", len(r.with(passed)), len(failures), len(r.with(skipped)))
	if len(failures) > 0 {
		return errors.New("tests failed")
	}
	return nil
}

// childrenCPU returns the CPU time of all compilers, tests and servers that have ended.
func childrenCPU() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_CHILDREN, &usage) // It fails only for invalid arguments.
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// printSkipped names the skipped tests, grouped by the reason that they gave.
func (r *report) printSkipped(out io.Writer) {
	byReason := map[string][]string{}
	for _, t := range r.tests {
		if t.status != skipped {
			continue
		}
		reason := t.skipReason()
		byReason[reason] = append(byReason[reason], t.String())
	}
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		fmt.Fprintf(out, "\nSkipped: %s\n  %s\n", reason, strings.Join(byReason[reason], "\n  "))
	}
}

// printBriefly names each test with its first and last few messages. The cause may be in either. It
// skips repetitions of one source line, such as the headings of the servers' logs.
func printBriefly(out io.Writer, heading string, tests []*result) {
	if len(tests) > 0 {
		fmt.Fprintf(out, "\n%s\n", heading)
	}
	for _, t := range tests {
		fmt.Fprintf(out, "  %s\n", t)
		messages := slices.DeleteFunc(slices.Clone(t.output), func(line string) bool {
			line = fromChild.ReplaceAllString(line, "")
			return !message.MatchString(line) && !crash.MatchString(line)
		})
		messages = slices.CompactFunc(messages, func(a, b string) bool {
			first, _, _ := strings.Cut(a, ": ")
			return strings.HasPrefix(b, first+": ")
		})
		for i, line := range messages {
			if i < 4 || i >= len(messages)-6 {
				fmt.Fprintf(out, "      %.300s\n", strings.TrimSpace(line))
			}
		}
	}
}
