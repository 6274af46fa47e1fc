package e2e

import (
	"flag"
	"testing"
)

var LongRuns = flag.Bool("e2e.long", false, "run the tests that take long, too")

// LongOnly leaves a test to make e2e: what it is about has a shorter one that always runs.
func LongOnly(t *testing.T) {
	t.Helper()
	if !*LongRuns {
		t.Skip("a long run: make e2e")
	}
}

// Scaled returns the full size of something in a long run, else the small one.
func Scaled(full, short int) int {
	if *LongRuns {
		return full
	}
	return short
}
