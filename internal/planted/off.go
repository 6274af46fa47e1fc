//go:build !hooks

package planted

// A planted Bug is a deliberate fault that a test build can enable, to prove that the tests detect
// it. This file is for ordinary builds, where the compiler removes the faulty branches.

// Tests reports whether this is a test build.
const Tests = false

// On reports whether the bug is enabled, which it never is in this build.
func On(Bug) bool { return false }
