// Package poll lets tests wait for a condition instead of a fixed time.
//
// The interval between checks grows with the time already waited. A condition that holds soon is
// noticed within milliseconds, and a long wait leaves the processors to the servers under test.
// Every uses a fixed interval instead, for callers that measure the wait or sample a passing state.
package poll

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

// T is the part of testing.TB that this package uses.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
}

// Until calls check until it returns nil. If the timeout passes or ctx is done first, Until returns
// an error that wraps the last error of check. It always calls check at least once.
func Until(ctx context.Context, timeout time.Duration, check func() error) error {
	return run(ctx, timeout, check, func(waited time.Duration) time.Duration {
		return min(max(waited/10, time.Millisecond), 100*time.Millisecond)
	})
}

// Every is like Until, with a fixed interval between checks.
func Every(ctx context.Context, interval, timeout time.Duration, check func() error) error {
	return run(ctx, timeout, check, func(time.Duration) time.Duration { return interval })
}

// Stop marks the result of a check as final: the wait ends immediately and returns err, which may
// be nil.
func Stop(err error) error {
	if err == nil {
		return nil
	}
	return final{err}
}

type final struct{ error }

func run(ctx context.Context, timeout time.Duration, check func() error, interval func(waited time.Duration) time.Duration) error {
	start := time.Now()
	for {
		err := check()
		if err == nil {
			return nil
		}
		if f, ok := errors.AsType[final](err); ok {
			return f.error
		}
		waited := time.Since(start)
		if waited >= timeout {
			return fmt.Errorf("timed out after %v: %w", timeout, err)
		}
		if !retry.Sleep(ctx, interval(waited)) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// NoError waits until check returns nil, and fails the test after the timeout. what describes the
// expected condition.
func NoError(t T, timeout time.Duration, what string, check func() error) {
	t.Helper()
	if err := Until(context.Background(), timeout, check); err != nil {
		t.Fatalf("waiting until %s: %v", what, err)
	}
}

// True is like NoError, for a condition that cannot explain why it does not hold.
func True(t T, timeout time.Duration, what string, holds func() bool) {
	t.Helper()
	NoError(t, timeout, what, Condition(holds))
}

// Holds is like True, but reports whether the condition became true instead of failing a test.
func Holds(ctx context.Context, timeout time.Duration, holds func() bool) bool {
	return Until(ctx, timeout, Condition(holds)) == nil
}

// Condition returns a check that succeeds if holds returns true.
func Condition(holds func() bool) func() error {
	return func() error {
		if !holds() {
			return errFalse
		}
		return nil
	}
}

var errFalse = errors.New("the condition is false")
