package machine

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/internal/retry"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/trust"
)

// This file handles password logins to the manager's API. A "gate" is the failure counter for one
// attempt. Each "origin", an address from which the user has logged in before, has its own counter,
// and all other addresses share one. An attacker elsewhere therefore cannot lock users out of their
// usual addresses.

// authenticator checks the passwords of the cluster's users, and locks accounts after failed
// logins. See manager/trust/lockout.go for the rules.
type authenticator struct {
	*core
	passwords *trust.Passwords
	lockout   trust.Lockout

	mu        sync.Mutex
	recording map[string]bool // The users whose login is being recorded.
}

func newAuthenticator(c *core) *authenticator {
	a := &authenticator{core: c, passwords: trust.NewPasswords(), recording: map[string]bool{}}
	a.lockout.Locked = a.LockedOut
	return a
}

// gate returns the lockout gate for a user who connects from remote.
func (a *authenticator) gate(s *state.State, u *state.User, remote string) *trust.Gate {
	from := trust.Origin(remote)
	if !slices.Contains(u.Origins, from) {
		from = ""
	}
	return a.lockout.Gate(trust.Attempt{User: u.Key(), From: from, Round: u.Unlocked}, s.Cluster.Lockout())
}

// Login implements [Users.Login].
func (a *authenticator) Login(s *state.State, u *state.User, password, remote string) (bool, error) {
	right, err := a.passwords.Right(u.Key(), password, u.Logins(), a.gate(s, u, remote))
	if !right || err != nil {
		return false, err
	}
	from, data := trust.Origin(remote), ""
	if s.NeedsData(u) && slices.ContainsFunc(u.Logins(), func(l state.Login) bool { return l.Data == "" }) {
		data = HashPassword(password)
	}
	if from != "" && !slices.Contains(u.Origins, from) || data != "" && !slices.ContainsFunc(u.Logins(), func(l state.Login) bool { return l.Data == data }) {
		a.recordLogin(u.Key(), from, password, data)
	}
	return true, nil
}

// PasswordExpired implements [Users.PasswordExpired].
func (a *authenticator) PasswordExpired(s *state.State, u *state.User, password string) bool {
	rules := s.Cluster.Passwords()
	for _, l := range u.Logins() {
		if rules.Expired(&l, time.Now()) && (len(u.Others) == 0 || a.passwords.Known(u.Key(), password, l)) {
			return true
		}
	}
	return false
}

// recordLoginRetryDelay is the pause after recordLogin fails. Without a majority, other changes
// would otherwise queue behind each attempt.
const recordLoginRetryDelay = time.Minute

// recordLogin stores the origin of a login in the background. If data is not empty, it also stores
// this hash of the password for the databases, since the password is known only during a login.
func (a *authenticator) recordLogin(user, from, password, data string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.recording[user] || a.ctx.Err() != nil {
		return
	}
	a.recording[user] = true
	a.spawn(func() {
		defer func() {
			a.mu.Lock()
			defer a.mu.Unlock()
			delete(a.recording, user)
		}()
		if err := a.editUser(a.ctx, "", user, func(u *state.User) (what, text string) {
			if data != "" {
				all := u.Logins()
				for i := range all {
					if a.passwords.Known(user, password, all[i]) {
						all[i].Data = data
						what, text = events.UserUpdated, user+": the password now also works for databases"
					}
				}
				u.SetLogins(all)
			}
			if from != "" && u.CameFrom(from) {
				what, text = events.UserOrigin, fmt.Sprintf("%s logged in from %s for the first time", user, from)
			}
			return what, text
		}); err != nil {
			a.opt.Log.Debug("cannot record a user's login address", "reason", err)
			retry.Sleep(a.ctx, recordLoginRetryDelay)
		}
	})
}

// LockedOut implements [Users.LockedOut].
func (a *authenticator) LockedOut(attempt trust.Attempt, until time.Time) {
	where, long := "from new addresses", "until an administrator unlocks the account"
	if attempt.From != "" {
		where = "from " + attempt.From
	}
	if !until.IsZero() {
		long = "until " + until.UTC().Format(time.DateTime)
	}
	text := fmt.Sprintf("too many failed logins: %s cannot log in %s %s (on node %d)", attempt.User, where, long, a.Machine())
	a.opt.Log.Warn(text)
	if a.ctx.Err() != nil {
		return
	}
	a.spawn(func() {
		if _, err := a.Change(a.ctx, "", func(s *state.State) ([]system.Event, error) {
			return []system.Event{{Type: events.UserLocked, Machine: a.Machine(), Text: text}}, s.NoteLock(attempt.User, attempt.Round, until, time.Now())
		}); err != nil {
			a.opt.Log.Warn("cannot write the lockout to the cluster log", "reason", err)
		}
	})
}

// Unlock implements [Users.Unlock].
func (a *authenticator) Unlock(ctx context.Context, who, user string) error {
	if s := a.State(); s != nil && s.Cluster.User(user) == nil && ldap.Of(s) != nil {
		_, err := a.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
			return []system.Event{{Type: events.UserUnlocked, Text: user}}, s.UnlockGuest(trust.Fold(user), time.Now())
		})
		return err
	}
	return a.editUser(ctx, who, user, func(u *state.User) (string, string) {
		u.Unlocked++
		return events.UserUnlocked, user
	})
}

// editUser changes a user. edit returns an event's type and text, or "" if nothing changed.
func (a *authenticator) editUser(ctx context.Context, who, user string, edit func(*state.User) (what, text string)) error {
	_, err := a.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		u := s.Cluster.User(user)
		if u == nil {
			return nil, &state.Problem{Code: "user_not_exist", Text: fmt.Sprintf("user %.80q does not exist", user), Missing: true}
		}
		what, text := edit(u)
		if what == "" {
			return nil, nil
		}
		return []system.Event{{Type: what, Text: text}}, nil
	})
	return err
}

// SetLockout implements [Users.SetLockout].
func (a *authenticator) SetLockout(ctx context.Context, who string, edit func(*state.Lockout)) error {
	_, err := a.Change(ctx, who, func(s *state.State) ([]system.Event, error) {
		was := s.Cluster.Lockout()
		now := was
		edit(&now)
		if problem := now.Check(); problem != nil {
			return nil, problem
		}
		if now == was {
			return nil, nil
		}
		s.Cluster.LoginLockout = &now
		return []system.Event{{Type: events.ClusterUpdated, Text: fmt.Sprintf("login_lockout_threshold %d, login_lockout_counter_reset_after %d, login_lockout_duration %d", now.Threshold, now.ResetAfter, now.Duration)}}, nil
	})
	return err
}
