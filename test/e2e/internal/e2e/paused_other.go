//go:build !linux

package e2e

// CheckPaused always succeeds, because only Linux exposes the state of threads. A node may
// therefore answer once more after a test has paused it.
func CheckPaused(int) error { return nil }
