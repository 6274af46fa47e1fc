//go:build !hooks

package panics

// hooks reports whether this build is for tests.
const hooks = false
