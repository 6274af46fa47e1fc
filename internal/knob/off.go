//go:build !hooks

package knob

import "time"

// A Knob names an internal limit that test builds can lower, so that small inputs take the paths of
// large ones (on.go). This file is for ordinary builds, where the calls compile to their arguments.

// SelfChecks enables checks of invariants that are too expensive for this build.
const SelfChecks = false

// Of returns the value of the limit, which in this build is always its production value.
func (Knob) Of(production int) int { return production }

// Of64 is Of for an int64.
func (Knob) Of64(production int64) int64 { return production }

// Time is Of for an interval.
func (Knob) Time(production time.Duration) time.Duration { return production }
