//go:build hooks

package knob

import (
	"os"
	"time"
)

// This file is for test builds. A Knob names an internal limit that tests can lower with the
// environment variable QUORATE_KNOBS, so that small inputs take the paths of large ones.

// SelfChecks enables checks of invariants that are too expensive for an ordinary build.
const SelfChecks = true

var chosen = func() values {
	v, err := parse(os.Getenv(Env))
	if err != nil {
		panic(err)
	}
	return v
}()

// Of returns the value of the limit, which is never above its production value.
func (k Knob) Of(production int) int {
	if v := chosen[k]; v != 0 {
		return min(v, production)
	}
	return production
}

// Of64 is Of for an int64.
func (k Knob) Of64(production int64) int64 {
	if v := chosen[k]; v != 0 {
		return min(int64(v), production)
	}
	return production
}

// Time is Of for an interval.
func (k Knob) Time(production time.Duration) time.Duration {
	if v := chosen[k]; v != 0 {
		return min(time.Duration(v)*time.Millisecond, production)
	}
	return production
}
