package state

import (
	"maps"
	"time"
)

// Lockout says when a name is locked after wrong passwords. Times are in seconds.
type Lockout struct {
	Threshold  int `json:"threshold"`   // wrong ones; 0: never
	ResetAfter int `json:"reset_after"` // they count for so long
	Duration   int `json:"duration"`    // of the lock; 0: until somebody ends it
}

// Lockout returns the rules of the cluster. Those that nobody has chosen are those of Redis Enterprise.
func (c *Cluster) Lockout() Lockout {
	if c.LoginLockout == nil {
		return Lockout{Threshold: 5, ResetAfter: 900, Duration: 1800}
	}
	return *c.LoginLockout
}

// mostSeconds bounds times that people set: a month.
const mostSeconds = 30 * 86400

// Check returns what is wrong with the rules, nil if nothing is.
func (l *Lockout) Check() *Problem {
	switch {
	case l.Threshold < 0 || l.Threshold > 1000:
		return Invalid("invalid_param", "login_lockout_threshold: %d must be between 0 and 1000", l.Threshold)
	case l.ResetAfter < 1 || l.ResetAfter > mostSeconds:
		return Invalid("invalid_param", "login_lockout_counter_reset_after: %d must be between 1 and %d", l.ResetAfter, mostSeconds)
	case l.Duration < 0 || l.Duration > mostSeconds:
		return Invalid("invalid_param", "login_lockout_duration: %d must be between 0 and %d", l.Duration, mostSeconds)
	}
	return nil
}

// mostOrigins is how many addresses are kept of a user.
const mostOrigins = 20

// CameFrom notes that a user has logged in from an address, and reports whether that is new. The oldest ones are forgotten.
func (u *User) CameFrom(address string) bool {
	for _, known := range u.Origins {
		if known == address {
			return false
		}
	}
	u.Origins = append(u.Origins, address)
	u.Origins = u.Origins[max(0, len(u.Origins)-mostOrigins):]
	return true
}

// Machines count wrong passwords for themselves (package trust). These two objects are what they have to tell each other: which names are locked, for
// people who look at users, and which locks of a directory's names somebody has ended. Users have that in User.Unlocked.
const (
	locksField    = "locked_users"
	unlockedField = "unlocked_guests"
	mostUnlocked  = 1000
)

// lock is one of a name, at one machine at least.
type lock struct {
	Until int64 `json:"until,omitempty"` // Unix time; 0: until somebody ends it
	Round int   `json:"round"`           // User.Unlocked: with a higher one it is over
}

func object[T any](s *State, name string) map[string]T {
	all := map[string]T{}
	if !s.Other(name, &all) || all == nil {
		return map[string]T{}
	}
	return all
}

// NoteLock notes that the name of a user is locked. Others aren't noted.
func (s *State) NoteLock(user string, round int, until, now time.Time) error {
	u := s.Cluster.User(user)
	if u == nil {
		return nil
	}
	all := object[lock](s, locksField)
	maps.DeleteFunc(all, func(key string, l lock) bool { return !l.holds(s.Cluster.User(key), now) })
	one := lock{Round: round}
	if !until.IsZero() {
		one.Until = until.Unix()
	}
	all[u.Key()] = one
	return s.SetOther(locksField, all)
}

func (l lock) holds(u *User, now time.Time) bool {
	return u != nil && u.Unlocked == l.Round && (l.Until == 0 || now.Unix() < l.Until)
}

// IsLocked reports whether somebody who comes from a new address can't log in by the name of a user, at one machine at least.
func (s *State) IsLocked(u *User, now time.Time) bool {
	l, noted := object[lock](s, locksField)[u.Key()]
	return noted && s.Cluster.Lockout().Threshold > 0 && l.holds(u, now)
}

// UnlockGuest ends the locks of a directory's name.
func (s *State) UnlockGuest(name string, now time.Time) error {
	all := object[int](s, unlockedField)
	maps.DeleteFunc(all, func(_ string, at int) bool { return int64(at) < now.Unix()-mostSeconds })
	if len(all) >= mostUnlocked {
		clear(all) // which ends other locks, too
	}
	all[name] = max(int(now.Unix()), all[name]+1)
	return s.SetOther(unlockedField, all)
}

// GuestRound returns a number that is another one after the locks of a directory's name were ended.
func (s *State) GuestRound(name string) int { return object[int](s, unlockedField)[name] }
