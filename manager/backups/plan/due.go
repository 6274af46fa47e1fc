package plan

import "time"

// This file computes when backups are due. Schedules are counted from the Unix epoch in UTC, so all
// managers agree regardless of time zones and daylight saving time. Only the latest scheduled time
// matters: one backup makes up for all missed ones.

// The bounds of the exponential backoff after failed backups.
const (
	firstPause   = 5 * time.Minute
	longestPause = time.Hour
)

// last returns the latest scheduled time at or before now.
func (o *Settings) last(now time.Time) time.Time {
	every, since := int64(o.Interval), now.Unix()-int64(o.Offset)
	past := since % every
	if past < 0 {
		past += every
	}
	return time.Unix(now.Unix()-past, 0).UTC()
}

// pause returns how long to wait after the last failure.
func (r *Record) pause() time.Duration {
	return min(firstPause<<min(max(r.Failures-1, 0), 10), longestPause)
}

// Next returns when the next backup is due, which may be in the past. The first backup at a
// location is due immediately. So is the first one for a new recipient, because the key to the
// earlier ones may be lost.
func Next(o *Settings, r *Record, now time.Time) time.Time {
	next := o.last(now)
	switch {
	case r.Good == nil || r.Good.Damaged || r.Good.Place != o.Location.Shown() || r.Good.Recipient != o.Recipient:
		next = now
	// A backup dated far in the future comes from a wrong clock, and must not satisfy the schedule.
	case !r.Good.Began.Before(next) && r.Good.Began.Before(now.Add(o.Every())):
		next = next.Add(o.Every())
	}
	if retry := r.Failed.Add(r.pause()); r.Failures > 0 && r.Recipient == o.Recipient && retry.After(next) && !r.Failed.After(now.Add(r.pause())) {
		next = retry
	}
	return next
}

// Due reports whether a scheduled backup should start now.
func Due(o *Settings, r *Record, now time.Time) bool {
	return o.Active() && r.Action == "" && !Next(o, r, now).After(now)
}

// Age returns the age of the last good backup or, without one, the time since backups were enabled.
func Age(o *Settings, r *Record, now time.Time) time.Duration {
	from := o.Since
	if r.Good != nil {
		from = r.Good.Began
	}
	return max(now.Sub(from), 0)
}

// Late returns how overdue the next good backup is, or 0.
func Late(o *Settings, r *Record, now time.Time) time.Duration {
	if !o.Active() {
		return 0
	}
	late := Age(o, r, now)
	if r.Good != nil {
		late -= o.Every()
	}
	return max(late, 0)
}
