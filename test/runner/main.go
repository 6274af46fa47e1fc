// Command runner runs "go test" for the Makefile. It prints a line for each finished package, and
// ends with the tests that were skipped, retried or failed, and with the elapsed and CPU time.
//
// Usage:
//
//	runner [-retry] [-skips=FILE]... [-record=FILE] ARGUMENTS [-- ARGUMENTS]...
//
// Each list of arguments is one "go test" command, and the commands run concurrently. Write flags
// as -name=value, because every argument without a leading dash is taken to be a package.
//
// With -retry, a test runs once more after the others have finished if it marked all its failures
// with package flaky. Nothing is retried in a package that had a data race, panic or timeout. With
// -skips, a skipped test that no FILE lists fails the run. With -record, the result and the
// duration of every package and top-level test are written to FILE.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/quorate/quorate/test/flaky"
)

func main() {
	if err := run(os.Args[1:], os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "runner:", err)
		os.Exit(1)
	}
}

// run executes the command line, and returns an error unless all tests passed.
func run(args []string, out io.Writer) error {
	var retry, checkSkips bool
	var skips skipList
	var record string
	commands := [][]string{nil}
	for _, arg := range args {
		switch name, value, _ := strings.Cut(arg, "="); name {
		case "-retry":
			retry = true
		case "-skips":
			listed, err := readSkips(value)
			if err != nil {
				return err
			}
			skips, checkSkips = append(skips, listed...), true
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
		running.Go(func() { reports[i] = goTest(command, retry, out) })
	}
	running.Wait()

	all := &report{}
	for i, r := range reports {
		if retry {
			retryFailures(r, commands[i], out)
		}
		all.tests = append(all.tests, r.tests...)
		all.packages = append(all.packages, r.packages...)
		all.broken = append(all.broken, r.broken...)
	}
	if record != "" {
		if err := os.WriteFile(record, []byte(all.list()), 0o644); err != nil {
			return err
		}
	}
	err := all.summarize(out)
	if checkSkips {
		err = errors.Join(err, skips.check(all))
	}
	return err
}

// goTest runs one "go test" command and collects its results. With retry, it asks the tests to
// report their marked failures separately.
func goTest(args []string, retry bool, out io.Writer) *report {
	r := &report{}
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Env = append(os.Environ(), flaky.Env+"=")
	if retry {
		cmd.Env = append(cmd.Env, flaky.Env+"=yes")
	}
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		r.read(bufio.NewReader(events), out)
		err = cmd.Wait()
	}
	if err != nil && len(r.broken) == 0 && !slices.ContainsFunc(r.tests, (*result).final) {
		r.broken = append(r.broken, &result{pkg: "go test", output: []string{err.Error() + "\n"}})
	}
	return r
}

// retryFailures runs each eligible failed test once more, and marks it as flaky if it passes.
func retryFailures(r *report, command []string, out io.Writer) {
	const maxRetries = 30 // More failures than this are not a matter of timing.
	failures := r.with(failed)
	if len(failures) > maxRetries {
		return
	}
	flags := slices.DeleteFunc(slices.Clone(command), func(arg string) bool {
		return !strings.HasPrefix(arg, "-")
	})
	for _, t := range failures {
		if t.final() {
			continue
		}
		fmt.Fprintln(out, "retrying", t)
		only := []string{"-count=1", "-run=^" + regexp.QuoteMeta(t.name) + "$"}
		// The package comes first, because it would be ignored after a flag that a test defines.
		again := goTest(slices.Concat([]string{t.pkg}, flags, only), false, out)
		r.broken = append(r.broken, again.broken...)
		for _, second := range again.tests {
			switch {
			case !second.topLevel():
				r.tests = append(r.tests, second) // It may be an unlisted skip.
			case second.status == passed:
				t.status = retried
			default:
				t.output = slices.Concat(t.output, []string{"Second attempt:\n"}, second.output)
			}
		}
	}
}
