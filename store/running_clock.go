package store

import "time"

// RunningClock measures elapsed time without the periods in which this process was paused, for
// example by a frozen container, a VM migration or overload. A process that resumes finds its
// timers expired before it has read its pending messages, and must not conclude that its peers have
// failed. Each interval between two readings therefore counts as at most Longest.
//
// Only Longest needs to be set. A RunningClock is not safe for concurrent use.
type RunningClock struct {
	Longest time.Duration
	last    time.Time
}

// Passed splits the time since the previous call into the part that counts and the excess.
func (c *RunningClock) Passed(now time.Time) (counts, lost time.Duration) {
	if c.last.IsZero() {
		c.last = now
	}
	counts = max(now.Sub(c.last), 0)
	c.last = now
	if counts > c.Longest {
		return c.Longest, counts - c.Longest
	}
	return counts, 0
}
