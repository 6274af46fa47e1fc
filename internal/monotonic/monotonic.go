// Package monotonic represents instants as integers that ignore changes of the system's clock.
//
// A time.Time does that too, but does not fit into an atomic variable without an allocation.
// Readings are valid only within one process. They are positive, and zero is decades ago, so an
// unset variable needs no special case.
package monotonic

import "time"

// origin has a reading of both clocks. Offsetting by its Unix time also keeps readings positive in
// the simulated time of tests, which begins in the year 2000.
var (
	origin      = time.Now()
	originNanos = origin.UnixNano()
)

// Now returns the current reading, in nanoseconds.
func Now() int64 { return originNanos + int64(time.Since(origin)) }

// Of returns the reading at t, which must come from time.Now.
func Of(t time.Time) int64 { return originNanos + int64(t.Sub(origin)) }

// Time is the inverse of Of, for comparisons. Its date is wrong if the system's clock has been set.
func Time(reading int64) time.Time { return origin.Add(time.Duration(reading - originNanos)) }

// Since returns the time that has passed since a reading.
func Since(reading int64) time.Duration { return time.Duration(Now() - reading) }
