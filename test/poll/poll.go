// Package poll lets tests wait for a condition instead of a fixed time.
//
// The interval between checks grows with the time already waited. A condition that holds soon is
// noticed within milliseconds, and a long wait leaves the processors to the servers under test.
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
	start := time.Now()
	for {
		err := check()
		if err == nil {
			return nil
		}
		waited := time.Since(start)
		if waited >= timeout {
			return fmt.Errorf("timed out after %v: %w", timeout, err)
		}
		if !retry.Sleep(ctx, min(max(waited/10, time.Millisecond), 100*time.Millisecond)) {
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
	NoError(t, timeout, what, func() error {
		if !holds() {
			return errFalse
		}
		return nil
	})
}

var errFalse = errors.New("the condition is false")
