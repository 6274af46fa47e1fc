package e2e

import (
	"errors"
	"strings"
	"testing"
	"time"
)

// Timeout bounds every wait for something that must happen. It is generous:
// the machine may be busy with other tests.
const Timeout = 40 * time.Second

// ReplyTimeout bounds one reply.
const ReplyTimeout = 10 * time.Second

// Eventually repeats check until it returns nil.
func Eventually(t *testing.T, what string, check func() error) {
	t.Helper()
	deadline := time.Now().Add(Timeout)
	for {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("not within %v: %s: %v", Timeout, what, err)
		}
		time.Sleep(20 * time.Millisecond)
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
