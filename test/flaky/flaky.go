// Package flaky marks the failures that test/runner may retry: those of set-up and timing.
//
// Use it if a server or browser does not start, an operation exceeds a time limit, or a run was too
// fast or too slow to reach the state that it tests. Never use it for a checker's verdict, a wrong
// reply, a lost write, a crash, or a wait for data to converge.
//
// The output of "go test" does not distinguish errors from log lines, so the runner cannot count a
// test's unmarked failures. If the runner offers retries, a marked failure therefore sets only an
// attribute, which the runner turns into a failure. Whatever fails in package testing, in a test,
// subtest or cleanup, is then unmarked and final. Without the runner, marked failures are ordinary.
package flaky

import (
	"errors"
	"os"
	"testing"
)

const (
	// Env is the environment variable that the runner sets if it offers retries.
	Env = "QUORATE_TEST_RETRY"
	// Attribute is the key of the test attribute that reports a marked failure.
	Attribute = "retryable-failure"
)

// Errorf is like t.Errorf, for a failure of set-up or timing. Prefer it to Fatalf, so that the
// test's remaining checks still run.
func Errorf(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Logf("set-up or timing: "+format, args...)
	if os.Getenv(Env) == "" {
		t.Fail()
		return
	}
	t.Attr(Attribute, "yes")
}

// Fatalf is like Errorf, and also ends the test.
func Fatalf(t testing.TB, format string, args ...any) {
	t.Helper()
	Errorf(t, format, args...)
	if t.Failed() {
		t.FailNow()
	}
	t.SkipNow()
}

// Must calls Fatalf if a step of the set-up returned an error.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		Fatalf(t, "%v", err)
	}
}

// FatalIfLate calls Fatalf if err is the timeout of a connection.
func FatalIfLate(t testing.TB, err error) {
	t.Helper()
	if errors.Is(err, os.ErrDeadlineExceeded) {
		Fatalf(t, "%v", err)
	}
}
