// Command runner runs "go test" for the Makefile. It prints a line for each finished package, and
// ends with a summary of the tests that were skipped, retried or failed.
//
// Usage:
//
//	runner [-retry=REGEXP] [-record=FILE] ARGUMENTS [-- ARGUMENTS]...
//
// Each list of arguments is one "go test" command, and the commands run concurrently. Write flags
// as -name=value, because every argument without a leading dash is taken to be a package.
//
// With -retry, a failed test in a package that matches REGEXP runs once more after the others have
// finished. Data races, build errors, panics and timeouts are never retried. With -record, the
// result of every top-level test is written to FILE, so that two runs can be compared.
package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "runner:", err)
		os.Exit(1)
	}
}

// run executes the command line, and returns an error unless all tests passed.
func run(args []string, out io.Writer) error {
	var retry *regexp.Regexp
	var record string
	commands := [][]string{nil}
	for _, arg := range args {
		switch name, value, _ := strings.Cut(arg, "="); name {
		case "-retry":
			var err error
			if retry, err = regexp.Compile(value); err != nil {
				return fmt.Errorf("invalid -retry: %w", err)
			}
		case "-record":
			record = value
		case "--":
			commands = append(commands, nil)
		default:
			commands[len(commands)-1] = append(commands[len(commands)-1], arg)
		}
	}

	reports := make([]*report, len(commands))
	var running sync.WaitGroup
	for i, command := range commands {
		running.Go(func() { reports[i] = goTest(command, out) })
	}
	running.Wait()

	all := &report{}
	for i, r := range reports {
		if retry != nil {
			retryFailures(r, commands[i], retry, out)
		}
		all.tests = append(all.tests, r.tests...)
		all.broken = append(all.broken, r.broken...)
	}
	if record != "" {
		if err := os.WriteFile(record, []byte(all.list()), 0o644); err != nil {
			return err
		}
	}
	return all.summarize(out)
}

// goTest runs one "go test" command and collects its results.
func goTest(args []string, out io.Writer) *report {
	r := &report{}
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		r.read(bufio.NewReader(events), out)
		err = cmd.Wait()
	}
	if err != nil && len(r.broken) == 0 && len(r.with(failed)) == 0 {
		r.broken = append(r.broken, &result{pkg: "go test", output: []string{err.Error() + "\n"}})
	}
	return r
}

// retryFailures runs each eligible failed test once more, and marks it as flaky if it passes.
func retryFailures(r *report, command []string, packages *regexp.Regexp, out io.Writer) {
	const maxRetries = 30 // More failures than this are not a matter of timing.
	failures := r.with(failed)
	if len(failures) > maxRetries {
		return
	}
	flags := slices.DeleteFunc(slices.Clone(command), func(arg string) bool {
		return !strings.HasPrefix(arg, "-")
	})
	for _, t := range failures {
		if !packages.MatchString(t.pkg) || t.fatal {
			continue
		}
		fmt.Fprintln(out, "retrying", t)
		only := []string{"-count=1", "-run=^" + regexp.QuoteMeta(t.name) + "$", t.pkg}
		again := goTest(slices.Concat(flags, only), out)
		if len(again.broken) == 0 && len(again.with(failed)) == 0 && len(again.with(passed)) > 0 {
			t.status = flaky
		}
	}
}
