package e2e

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/quorate/quorate/test/poll"
)

// Timeout bounds every wait for something that must happen. It is generous:
// the machine may be busy with other tests.
const Timeout = 40 * time.Second

// ReplyTimeout bounds one reply.
const ReplyTimeout = 10 * time.Second

// Eventually repeats check until it returns nil.
func Eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	if err := poll.Every(context.Background(), 20*time.Millisecond, Timeout, check); err != nil {
		t.Fatalf("waiting until %s: %v", what, err)
	}
}

// Must ends the test at an error.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

var ErrNotYet = errors.New("not yet")

func ErrorOf[T any](_ T, err error) error { return err }

func Contains(want string) func(string) bool {
	return func(s string) bool { return strings.Contains(s, want) }
}
