package aof

import "time"

// unrest debounces the AOF rewrites that breaks cause. A break is a change to the data that cannot
// be appended as commands, and so requires a new base file. A slot migration causes several breaks
// per second, each of which would make the latest base obsolete. The quiet period required before a
// rewrite therefore doubles with each consecutive break.
type unrest struct {
	// last is the time of the latest break.
	last    time.Time
	streak  int       // number of consecutive breaks
	rewrote time.Time // start of the last rewrite
}

const (
	sameBreakWindow = 10 * time.Millisecond // several shards may report the same event
	firstQuiet      = 50 * time.Millisecond
	// streakTimeout is the time without a break that resets the streak.
	streakTimeout   = 10 * time.Second
	maxRewriteDelay = time.Minute // measured from the start of the last rewrite
)

// note records a break.
func (u *unrest) note(now time.Time) {
	if now.Sub(u.last) > streakTimeout {
		u.streak = 0
	}
	if now.Sub(u.last) > sameBreakWindow {
		u.streak++
	}
	u.last = now
}

// over reports whether a rewrite may start. longQuiet caps the required quiet period.
func (u *unrest) over(now time.Time, longQuiet time.Duration) bool {
	quiet := min(longQuiet, firstQuiet<<min(u.streak, 10))
	return u.streak < 2 || now.Sub(u.last) >= quiet || now.Sub(u.rewrote) > maxRewriteDelay
}
