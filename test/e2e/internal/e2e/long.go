package e2e

import (
	"flag"
	"testing"
)

// LongRuns enables the long tests, and the full size of the others.
var LongRuns = flag.Bool("e2e.long", false, "run the tests that take long, too")

// LongOnly skips the test unless -e2e.long is set. Use it if a shorter test covers the same
// subject.
func LongOnly(t *testing.T) {
	t.Helper()
	if !*LongRuns {
		t.Skip("a long run: make e2e")
	}
}

// Scaled returns full if -e2e.long is set, and short otherwise.
func Scaled(full, short int) int {
	if *LongRuns {
		return full
	}
	return short
}
