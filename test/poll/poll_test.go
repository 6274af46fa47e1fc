package poll

import (
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// recorder is a T that keeps the failure message.
type recorder struct{ message string }

func (*recorder) Helper() {}

func (r *recorder) Fatalf(format string, args ...any) { r.message = fmt.Sprintf(format, args...) }

func TestTrue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		True(t, time.Minute, "5s have passed", func() bool { return time.Since(start) >= 5*time.Second })
		if late := time.Since(start) - 5*time.Second; late < 0 || late > 100*time.Millisecond {
			t.Errorf("the condition was noticed %v late", late)
		}

		var r recorder
		True(&r, time.Second, "it rains", func() bool { return false })
		want := "waiting until it rains: timed out after 1s: the condition is false"
		if r.message != want {
			t.Errorf("got %q, want %q", r.message, want)
		}
	})
}

func TestUntilCancelled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err := Until(ctx, time.Hour, func() error { return io.EOF })
	if !errors.Is(err, context.Canceled) || !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want the cancellation and the last error", err)
	}
}

func TestEvery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		err := Every(t.Context(), time.Second, 5*time.Second, func() error {
			calls++
			return io.EOF
		})
		if calls != 6 || !errors.Is(err, io.EOF) {
			t.Errorf("got %v after %d checks, want the last error after 6", err, calls)
		}
	})
}

func TestStop(t *testing.T) {
	for _, want := range []error{nil, io.EOF} {
		if err := Until(t.Context(), time.Second, func() error { return Stop(want) }); err != want {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestHolds(t *testing.T) {
	for _, want := range []bool{false, true} {
		if got := Holds(t.Context(), 0, func() bool { return want }); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
