//go:build linux

package main

import "time"

// stablePeriod is how long all probes must be normal for writes to count as recovered.
const stablePeriod = 5 * time.Second

// sample is the outcome of a probe.
type sample struct {
	start, end time.Time
	normal     bool // The probe succeeded at normal latency.
}

// recovery returns the time from origin to the end of the last interruption, or to the end of the
// first probe if there was none. It observes the probes for at least the given time, because a
// fault can take effect late.
func recovery(next func() sample, origin time.Time, observe, limit time.Duration) result {
	var recovered time.Time // zero during an interruption
	for {
		s := next()
		switch at := s.start.Sub(origin); {
		case at < 0:
		case !s.normal && at >= limit:
			return result{limit, true}
		case !s.normal:
			recovered = time.Time{}
		case recovered.IsZero():
			recovered = s.end
		case at >= observe && s.start.Sub(recovered) >= stablePeriod:
			return result{time: recovered.Sub(origin)}
		}
	}
}

// downtime returns the sum of the interruptions in a period that begins at origin. An interruption
// lasts from the start of an abnormal probe to the end of the next normal one.
func downtime(next func() sample, origin time.Time, period time.Duration) result {
	var sum, counted time.Duration // sum covers the time up to counted
	for down := false; counted < period; {
		s := next()
		if s.start.Before(origin) {
			continue
		}
		at := s.start
		if down && s.normal {
			at = s.end
		}
		to := min(max(at.Sub(origin), counted), period)
		if down {
			sum += to - counted
		}
		counted, down = to, !s.normal
	}
	return result{time: sum}
}
