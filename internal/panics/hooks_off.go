//go:build !hooks

package panics

// hooks reports whether this build is for tests. Such a build raises unexpected panics again after
// recovering them, so that recovery cannot hide a bug.
const hooks = false
