//go:build !hooks

package keycost

// Rounds returns the number of iterations of a key derivation, given the ordinary one.
func Rounds(n int) int { return n }
