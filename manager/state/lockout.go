package state

import (
	"maps"
	"time"
)

// Lockout is the policy for locking a user out after failed logins. Times are in seconds.
type Lockout struct {
	Threshold  int `json:"threshold"`   // failures that cause a lockout; 0 disables it
	ResetAfter int `json:"reset_after"` // time from the first failure until the count resets
	Duration   int `json:"duration"`    // 0: until the user is unlocked manually
}

// Lockout returns the cluster's lockout policy. The defaults are those of Redis Enterprise.
func (c *Cluster) Lockout() Lockout {
	if c.LoginLockout == nil {
		return Lockout{Threshold: 5, ResetAfter: 900, Duration: 1800}
	}
	return *c.LoginLockout
}

// maxSeconds limits the durations of the policy to 30 days.
const maxSeconds = 30 * 86400

// Check validates the policy.
func (l *Lockout) Check() *Problem {
	switch {
	case l.Threshold < 0 || l.Threshold > 1000:
		return Invalid("invalid_param", "login_lockout_threshold: %d must be between 0 and 1000", l.Threshold)
	case l.ResetAfter < 1 || l.ResetAfter > maxSeconds:
		return Invalid("invalid_param", "login_lockout_counter_reset_after: %d must be between 1 and %d", l.ResetAfter, maxSeconds)
	case l.Duration < 0 || l.Duration > maxSeconds:
		return Invalid("invalid_param", "login_lockout_duration: %d must be between 0 and %d", l.Duration, maxSeconds)
	}
	return nil
}

// maxOrigins limits User.Origins.
const maxOrigins = 20

// CameFrom records a login from an address, and reports whether the address is new. It drops the
// oldest addresses beyond maxOrigins.
func (u *User) CameFrom(address string) bool {
	for _, known := range u.Origins {
		if known == address {
			return false
		}
	}
	u.Origins = append(u.Origins, address)
	u.Origins = u.Origins[max(0, len(u.Origins)-maxOrigins):]
	return true
}

// Each machine counts failed logins separately (package trust). Machines share only two objects:
// the users who are locked out, for display, and the LDAP users ("guests") who were unlocked
// manually. For the cluster's own users, User.Unlocked records manual unlocks.
const (
	locksField    = "locked_users"
	unlockedField = "unlocked_guests"
	maxUnlocked   = 1000
)

// A lock records that a user is locked out on at least one machine.
type lock struct {
	Until int64 `json:"until,omitempty"` // Unix time; 0: until unlocked manually
	Round int   `json:"round"`           // the lock applies while this equals User.Unlocked
}

func object[T any](s *State, name string) map[string]T {
	all := map[string]T{}
	if !s.Other(name, &all) || all == nil {
		return map[string]T{}
	}
	return all
}

// NoteLock records a lockout and drops those that have ended. It ignores unknown users.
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

// IsLocked reports whether at least one machine refuses the user's logins from new addresses.
func (s *State) IsLocked(u *User, now time.Time) bool {
	l, noted := object[lock](s, locksField)[u.Key()]
	return noted && s.Cluster.Lockout().Threshold > 0 && l.holds(u, now)
}

// UnlockGuest ends an LDAP user's lockouts on all machines, by changing the result of GuestRound.
func (s *State) UnlockGuest(name string, now time.Time) error {
	all := object[int](s, unlockedField)
	maps.DeleteFunc(all, func(_ string, at int) bool { return int64(at) < now.Unix()-maxSeconds })
	if len(all) >= maxUnlocked {
		clear(all) // this also unlocks the users whose entries are dropped
	}
	all[name] = max(int(now.Unix()), all[name]+1)
	return s.SetOther(unlockedField, all)
}

// GuestRound returns an LDAP user's unlock generation, which changes with each UnlockGuest.
func (s *State) GuestRound(name string) int { return object[int](s, unlockedField)[name] }
