package plan

import "time"

// When backups are due. Times of the schedule are counted in UTC from 1970 on, so that each manager finds the same ones, summer and winter alike. Only the
// last one counts: what was missed while no manager led is made up for once.

// Pauses between attempts that fail.
const (
	firstPause   = 5 * time.Minute
	longestPause = time.Hour
)

// last returns the last time of the schedule that isn't after now.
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

// Next returns when the next backup is due: now or before, if one is. The first one at a place is due at once, as nothing is safe there before.
// So is the first one for a new recipient: the key to the earlier ones may be lost.
func Next(o *Settings, r *Record, now time.Time) time.Time {
	next := o.last(now)
	switch {
	case r.Good == nil || r.Good.Damaged || r.Good.Place != o.Location.Shown() || r.Good.Recipient != o.Recipient:
		next = now
	case !r.Good.Began.Before(next) && r.Good.Began.Before(now.Add(o.Every())): // else a clock was wrong: that backup would count for ever
		next = next.Add(o.Every())
	}
	if retry := r.Failed.Add(r.pause()); r.Failures > 0 && r.Recipient == o.Recipient && retry.After(next) && !r.Failed.After(now.Add(r.pause())) {
		next = retry
	}
	return next
}

// Due reports whether a backup is to begin.
func Due(o *Settings, r *Record, now time.Time) bool {
	return o.Active() && r.Action == "" && !Next(o, r, now).After(now)
}

// Age returns how old the last good backup is or, if there is none, for how long there should have been one.
func Age(o *Settings, r *Record, now time.Time) time.Duration {
	from := o.Since
	if r.Good != nil {
		from = r.Good.Began
	}
	return max(now.Sub(from), 0)
}

// Late returns by how much the next good backup is late; 0: it isn't.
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
