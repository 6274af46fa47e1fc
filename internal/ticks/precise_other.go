//go:build !linux

package ticks

import "time"

// PreciseTimer is like time.NewTimer, for durations of about a millisecond or less.
func PreciseTimer(d time.Duration) *time.Timer { return time.NewTimer(d) }
