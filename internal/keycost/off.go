//go:build !hooks

package keycost

// This file is for ordinary builds, which always derive keys from passwords at full cost. Only test
// builds can lower that cost (on.go).

// Rounds returns the number of iterations of a key derivation, given the ordinary one.
func Rounds(n int) int { return n }
