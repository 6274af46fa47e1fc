//go:build !hooks

package planted

// Tests reports whether this is a test build.
const Tests = false

// On reports whether the bug is enabled, which it never is in this build.
func On(Bug) bool { return false }
