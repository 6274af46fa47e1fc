//go:build hooks

package keycost

import "os"

// This file is for test builds. Deriving a key from a password is deliberately slow, so tests can
// set the environment variable that Cheap names to speed it up.

// Rounds returns the number of iterations of a key derivation, given the ordinary one.
func Rounds(n int) int {
	if os.Getenv(Cheap) != "" {
		return n / 100
	}
	return n
}
