//go:build hooks

package keycost

import "os"

// Rounds returns the number of iterations of a key derivation, given the ordinary one.
func Rounds(n int) int {
	if os.Getenv(Cheap) != "" {
		return n / 100
	}
	return n
}
