package e2e

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/flaky"
	"github.com/quorate/quorate/test/poll"
)

// Timeout limits each wait for an expected event. It is generous because other tests may keep the
// machine busy.
const Timeout = 40 * time.Second

// ReplyTimeout limits the wait for one reply.
const ReplyTimeout = 10 * time.Second

// Eventually repeats check until it returns nil, and fails the test after Timeout. The interval is
// fixed because some checks measure time or watch for a short-lived state.
func Eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	if err := poll.Every(context.Background(), 20*time.Millisecond, Timeout, check); err != nil {
		t.Fatalf("waiting until %s: %v", what, err)
	}
}

// Must fails the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		flaky.FatalIfLate(t, err)
		t.Fatal(err)
	}
}

// ErrNotYet is the result of a check that has no more specific reason to give.
var ErrNotYet = errors.New("not yet")

// ErrorOf discards the first result of a call and returns its error.
func ErrorOf[T any](_ T, err error) error { return err }

// Contains returns a predicate that reports whether a string contains want.
func Contains(want string) func(string) bool {
	return func(s string) bool { return strings.Contains(s, want) }
}
