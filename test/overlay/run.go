package overlay

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"
)

const (
	// grace is how long a test program may exceed its time limit, to print its goroutines, before
	// it is killed. It is also how long its children may keep its output open.
	grace = 10 * time.Second
	// keptOutput is how many bytes at the end of the output are kept at least. A faulty program may
	// print without end.
	keptOutput = 4 << 20
)

// Tests is the test program of one package, built with an overlay. It is safe for concurrent use.
type Tests struct {
	overlay *Overlay
	pkg     string
	path    string
}

// Path returns the path of the test program.
func (t *Tests) Path() string { return t.path }

// An Outcome is the way in which a run of tests has ended.
type Outcome int

// These are the outcomes of a run.
const (
	Passed   Outcome = iota // At least one test has passed, and none has failed.
	NoTests                 // No test matches the pattern, or all were skipped.
	Failed                  // A test has reported a failure.
	TimedOut                // The time limit has expired.
	Crashed                 // The process has ended without reporting a failed test.
)

// A Result describes a run of tests.
type Result struct {
	Outcome Outcome
	// Test is the first top-level test that has failed. After a timeout or a crash, it is the one
	// that started or continued last, or "" if there is none.
	Test   string
	Output []byte // The end of the verbose output.
	Took   time.Duration
}

// Detected reports whether the tests have failed, timed out or crashed.
func (r Result) Detected() bool { return r.Outcome != Passed && r.Outcome != NoTests }

// String describes the result in a few words.
func (r Result) String() string {
	test := r.Test
	if test == "" {
		test = "the test program"
	}
	switch r.Outcome {
	case Passed:
		return "the tests passed"
	case NoTests:
		return "no test ran"
	case Failed:
		return test + " failed"
	case TimedOut:
		return test + " timed out"
	default:
		return test + " crashed"
	}
}

// Run runs the tests that match the pattern of "go test -run" in their package's directory, until
// one fails or the limit expires. env lists additional variables as NAME=VALUE, and args are further
// arguments, such as -test.short. Go commands that the tests start use the overlay too. An error
// means that the program could not be started.
func (t *Tests) Run(pattern string, limit time.Duration, env []string, args ...string) (Result, error) {
	ctx, cancel := context.WithTimeout(context.Background(), limit+grace)
	defer cancel()
	args = append([]string{"-test.run", pattern, "-test.v", "-test.failfast", "-test.timeout", limit.String()}, args...)
	cmd := exec.CommandContext(ctx, t.path, args...)
	var out tail
	cmd.Dir, cmd.Env = filepath.Join(t.overlay.root, t.pkg), append(t.overlay.environ(), env...)
	cmd.Stdout, cmd.Stderr, cmd.WaitDelay = &out, &out, grace
	began := time.Now()
	if err := cmd.Run(); cmd.ProcessState == nil {
		return Result{}, fmt.Errorf("run the tests of %s: %w", t.pkg, err)
	}
	r := Result{Output: out, Took: time.Since(began)}
	r.Outcome, r.Test = classify(out, cmd.ProcessState.Success(), ctx.Err() != nil)
	return r, nil
}

var (
	failedTest  = regexp.MustCompile(`(?m)^--- FAIL: (\w+)`)
	runningTest = regexp.MustCompile(`(?m)^=== (?:RUN|CONT) +(\w+)`)
)

// classify reads the outcome of a run, and the test that has caused it, from the verbose output.
func classify(out []byte, succeeded, killed bool) (_ Outcome, test string) {
	if succeeded {
		if bytes.Contains(out, []byte("--- PASS: ")) {
			return Passed, ""
		}
		return NoTests, ""
	}
	if m := failedTest.FindSubmatch(out); m != nil {
		return Failed, string(m[1])
	}
	for _, m := range runningTest.FindAllSubmatch(out, -1) {
		test = string(m[1])
	}
	if killed || bytes.Contains(out, []byte("panic: test timed out")) {
		return TimedOut, test
	}
	return Crashed, test
}

// A tail is a writer that keeps the last keptOutput bytes, and up to as many before them.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	if *t = append(*t, p...); len(*t) > 2*keptOutput {
		*t = append((*t)[:0], (*t)[len(*t)-keptOutput:]...)
	}
	return len(p), nil
}
