package machine

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/trust"
)

// Who logs in to the managers: see trust/lockout.go for what happens after wrong passwords.

// Users is what a manager does for those who log in.
type Users struct{ *Manager }

// gate returns what stands before a user's password, for somebody at an address.
func (m Users) gate(s *state.State, u *state.User, remote string) *trust.Gate {
	from := trust.Origin(remote)
	if !slices.Contains(u.Origins, from) {
		from = ""
	}
	return m.lockout.Gate(trust.Attempt{User: u.Key(), From: from, Round: u.Unlocked}, s.Cluster.Lockout())
}

// Login reports whether a password is one of a user, who comes from an address. With an error nobody has looked.
func (m Users) Login(s *state.State, u *state.User, password, remote string) (bool, error) {
	right, err := m.passwords.Right(u.Key(), password, u.Logins(), m.gate(s, u, remote))
	if !right || err != nil {
		return false, err
	}
	from, data := trust.Origin(remote), ""
	if s.NeedsData(u) && slices.ContainsFunc(u.Logins(), func(l state.Login) bool { return l.Data == "" }) {
		data = HashPassword(password)
	}
	if from != "" && !slices.Contains(u.Origins, from) || data != "" && !slices.ContainsFunc(u.Logins(), func(l state.Login) bool { return l.Data == data }) {
		m.welcome(u.Key(), from, password, data)
	}
	return true, nil
}

// PasswordExpired reports whether the password with which a user has logged in has to be replaced.
func (m Users) PasswordExpired(s *state.State, u *state.User, password string) bool {
	rules := s.Cluster.Passwords()
	for _, l := range u.Logins() {
		if rules.Expired(&l, time.Now()) && (len(u.Others) == 0 || m.passwords.Known(u.Key(), password, l)) {
			return true
		}
	}
	return false
}

// origins are addresses that are being written down.
type origins struct {
	mu  sync.Mutex
	now map[string]bool
}

// welcomesAgain is the pause after an address couldn't be written down: without a majority others would have to wait behind each attempt.
const welcomesAgain = time.Minute

// welcome writes down where a user has logged in from, and for databases the password that was right if they need it now (data): it isn't known otherwise.
// Nobody waits for that.
func (m Users) welcome(user, from, password, data string) {
	m.origins.mu.Lock()
	defer m.origins.mu.Unlock()
	if m.origins.now[user] || m.ctx.Err() != nil {
		return
	}
	if m.origins.now == nil {
		m.origins.now = map[string]bool{}
	}
	m.origins.now[user] = true
	m.spawn(func() {
		defer func() {
			m.origins.mu.Lock()
			defer m.origins.mu.Unlock()
			delete(m.origins.now, user)
		}()
		if err := m.onUser(m.ctx, "", user, func(u *state.User) (what, text string) {
			if data != "" {
				all := u.Logins()
				for i := range all {
					if m.passwords.Known(user, password, all[i]) {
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
			m.opt.Log.Debug("cannot record a user's login address", "reason", err)
			m.pause(welcomesAgain)
		}
	})
}

// LockedOut writes into the log of the cluster that a name is locked. It doesn't wait for that.
func (m Users) LockedOut(a trust.Attempt, until time.Time) {
	where, long := "from new addresses", "until an administrator unlocks the account"
	if a.From != "" {
		where = "from " + a.From
	}
	if !until.IsZero() {
		long = "until " + until.UTC().Format(time.DateTime)
	}
	text := fmt.Sprintf("too many failed logins: %s cannot log in %s %s (on node %d)", a.User, where, long, m.Machine())
	m.opt.Log.Warn(text)
	if m.ctx.Err() != nil {
		return
	}
	m.spawn(func() {
		if _, err := m.change(m.ctx, "", func(s *state.State) ([]system.Event, error) {
			return []system.Event{{Type: events.UserLocked, Machine: m.Machine(), Text: text}}, s.NoteLock(a.User, a.Round, until, time.Now())
		}); err != nil {
			m.opt.Log.Warn("cannot write the lockout to the cluster log", "reason", err)
		}
	})
}

// Unlock ends all locks of a user, or of somebody whom a directory knows: nobody here can say whether it does.
func (m Users) Unlock(ctx context.Context, who, user string) error {
	if s := m.State(); s != nil && s.Cluster.User(user) == nil && ldap.Of(s) != nil {
		_, err := m.change(ctx, who, func(s *state.State) ([]system.Event, error) {
			return []system.Event{{Type: events.UserUnlocked, Text: user}}, s.UnlockGuest(trust.Fold(user), time.Now())
		})
		return err
	}
	return m.onUser(ctx, who, user, func(u *state.User) (string, string) {
		u.Unlocked++
		return events.UserUnlocked, user
	})
}

// checkPassword returns what is wrong with the password of a cluster's first administrator, nil if nothing is.
func checkPassword(password string) *state.Problem {
	if len(password) < 8 || len(password) > 128 {
		return state.Invalid("config_error", "the password must have 8 to 128 characters")
	}
	return nil
}

// onUser changes a user. edit returns what is written into the log, or nothing if there is nothing to change.
func (m Users) onUser(ctx context.Context, who, user string, edit func(*state.User) (what, text string)) error {
	_, err := m.change(ctx, who, func(s *state.State) ([]system.Event, error) {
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

// SetLockout changes when names are locked.
func (m Users) SetLockout(ctx context.Context, who string, edit func(*state.Lockout)) error {
	_, err := m.change(ctx, who, func(s *state.State) ([]system.Event, error) {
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
