package tutorial

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/ports"
)

const (
	root = "../.."
	// separator is printed after each step, to split the output of the shell.
	separator = "--- end of step ---\n"
)

// A step is a "sh" block of the tutorial and the "text" block that follows it.
type step struct{ commands, output string }

// TestTutorial runs all commands of the tutorial in one shell, and compares their output with the
// page. It changes only the ports and the duration of the demo.
func TestTutorial(t *testing.T) {
	for _, name := range []string{"bash", "make"} {
		if _, err := exec.LookPath(name); err != nil {
			t.Skip(err)
		}
	}
	t.Parallel()
	steps := readSteps(t)
	clone, env := fakeClone(t)
	run := func(script string) (string, error) {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, "bash", "-c", script)
		cmd.Dir, cmd.Env, cmd.WaitDelay = clone, env, time.Second
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	t.Cleanup(func() {
		if out, err := run("scripts/cluster.sh clean"); err != nil {
			t.Errorf("clean: %v\n%s", err, out)
		}
	})

	port, err := ports.Row(3)
	flaky.Must(t, err)
	adapt := strings.NewReplacer(
		"quorate demo", "quorate demo --duration 600ms --port "+strconv.Itoa(port),
		"cluster.sh start", "cluster.sh start --port "+strconv.Itoa(port),
		"7000", strconv.Itoa(port-1), "7001", strconv.Itoa(port),
		"7002", strconv.Itoa(port+1), "7003", strconv.Itoa(port+2),
	)
	script := "set -eu\n"
	for _, s := range steps {
		script += adapt.Replace(s.commands) + "printf %s '" + separator + "'\n"
	}
	out, err := run(script)
	outputs := strings.Split(out, separator)
	if err != nil || len(outputs) != len(steps)+1 {
		t.Fatalf("the commands failed: %v\n%s", err, out)
	}
	for i, s := range steps {
		if normalize(outputs[i]) != normalize(s.output) {
			t.Errorf("%s\nprinted:\n%s\nbut the tutorial shows:\n%s", s.commands, outputs[i], s.output)
		}
	}
	if _, err := os.Stat(filepath.Join(clone, "cluster")); err == nil {
		t.Error("the tutorial does not delete the nodes' data")
	}
}

// readSteps returns the steps of the tutorial. Every code block of the page must belong to one.
func readSteps(t *testing.T) (steps []step) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "tutorial.md"))
	must(t, err)
	blocks := regexp.MustCompile("(?s)```(\\w*)\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	for ; len(blocks) >= 2 && blocks[0][1] == "sh" && blocks[1][1] == "text"; blocks = blocks[2:] {
		steps = append(steps, step{blocks[0][2], blocks[1][2]})
	}
	if len(blocks) > 0 {
		t.Fatalf("expected a sh block followed by a text block at:\n%s", blocks[0][0])
	}
	if len(steps) < 10 {
		t.Fatalf("found only %d steps", len(steps))
	}
	return steps
}

// fakeClone returns a directory with the files that the tutorial uses, and a minimal environment.
// bin/quorate is the program under test, and "go" does nothing, so that nothing is compiled again.
func fakeClone(t *testing.T) (dir string, env []string) {
	dir, stubs := t.TempDir(), t.TempDir()
	must(t, os.CopyFS(filepath.Join(dir, "scripts"), os.DirFS(filepath.Join(root, "scripts"))))
	makefile, err := filepath.Abs(filepath.Join(root, "Makefile"))
	must(t, err)
	must(t, os.Symlink(makefile, filepath.Join(dir, "Makefile")))
	must(t, os.Mkdir(filepath.Join(dir, "bin"), 0o755))
	must(t, os.Symlink(program, filepath.Join(dir, "bin", "quorate")))
	must(t, os.WriteFile(filepath.Join(stubs, "go"), []byte("#!/bin/sh\n"), 0o755))
	// FAKETTY makes "quorate cli" format its replies as it does on a terminal.
	return dir, []string{
		"PATH=" + stubs + ":" + os.Getenv("PATH"), "TMPDIR=" + t.TempDir(), "FAKETTY=1",
		"QUORATE_WAIT_SECONDS=120",
	}
}

// variable matches the parts of the output that differ between runs. The first group is kept.
var variable = []*regexp.Regexp{
	regexp.MustCompile(`(?m)()^.* writes acknowledged.*\n`), // progress lines, which a terminal erases
	regexp.MustCompile(`(?m)()^ *\d+\.\ds`),
	regexp.MustCompile(`(node |restart |pid |127\.0\.0\.1:|-p )\d+`),
	regexp.MustCompile(`((?:after|kill:|cknowledged writes:) +)[\d,]+`),
	regexp.MustCompile(`(?m)( )/.*/(?:cluster|quorate-demo-\d+)$`),
}

// normalize removes the variable parts from the output of a step.
func normalize(output string) string {
	for _, form := range variable {
		output = form.ReplaceAllString(output, "$1")
	}
	return output
}

// TestNormalize checks that the comparison does not ignore the results that matter.
func TestNormalize(t *testing.T) {
	for _, pair := range [][2]string{
		{"Lost writes:            0\n", "Lost writes:            1\n"},
		{"\"world\"\n", "(nil)\n"},
		{"node 1  127.0.0.1:7001  ok (pid 1)\n", "node 1  127.0.0.1:7001  not running\n"},
	} {
		if normalize(pair[0]) == normalize(pair[1]) {
			t.Errorf("%q and %q compare as equal", pair[0], pair[1])
		}
	}
}
