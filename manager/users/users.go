package users

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// This file edits cluster users, who log in to the managers and, if their roles allow it, to
// databases. A user can have several passwords, each stored as a state.Login, so that they can be
// rotated without downtime. Edits change only the cluster's state, from which the Keeper updates
// the databases' ACL users.

// Hash returns a password as databases store it.
func Hash(password string) string {
	sum := sha256.Sum256([]byte(password))
	return hex.EncodeToString(sum[:])
}

// newLogin checks a password against the policy and returns its verifier. Key derivation is slow,
// so callers do this before they start editing the state.
func newLogin(s *state.State, password string) (state.Login, error) {
	rules := s.Cluster.Passwords()
	if problem := rules.Allow(password); problem != nil {
		return state.Login{}, problem
	}
	l, err := trust.NewLogin(password)
	l.Data, l.Since = Hash(password), time.Now().UTC().Truncate(time.Second)
	return l, err
}

func userNotFound(format string, args ...any) error {
	return &state.Problem{Code: "user_not_exist", Text: fmt.Sprintf("user "+format+" does not exist", args...), Missing: true}
}

// roleNames returns the names of roles, for the log.
func roleNames(s *state.State, ids []int) string {
	var all []string
	for _, id := range ids {
		if r := s.Roles[id]; r != nil {
			all = append(all, r.Name)
		}
	}
	if all == nil {
		return "no role"
	}
	return strings.Join(all, ", ")
}

// check validates a user's roles and names. Only an administrator may save an administrator.
func (e Editor) check(s *state.State, u *state.User) error {
	for i, id := range u.Roles {
		if s.Roles[id] == nil || slices.Contains(u.Roles[:i], id) {
			return state.Invalid("invalid_param", "role_uids: role %d does not exist or is listed twice", id)
		}
	}
	if problem := s.CheckUser(u); problem != nil {
		return problem
	}
	return e.requireAdmin(s.IsAdministrator(u))
}

// CreateUser adds a user with a password, and returns the user and the new state.
func (e Editor) CreateUser(ctx context.Context, u state.User, password string) (*state.User, *state.State, error) {
	login, err := newLogin(e.State(), password)
	if err != nil {
		return nil, nil, err
	}
	s, err := e.change(ctx, func(s *state.State) (string, string, error) {
		made := u
		made.ID, made.Login = 0, login
		if err := e.check(s, &made); err != nil {
			return "", "", err
		}
		s.AddUser(&made)
		u.ID = made.ID
		return events.UserCreated, fmt.Sprintf("%s: %s", made.Key(), roleNames(s, made.Roles)), nil
	})
	if err != nil {
		return nil, nil, err
	}
	return s.Cluster.UserByID(u.ID), s, nil
}

// ChangeUser edits a user's names, roles and alert settings. A non-empty password replaces all the
// user's passwords.
func (e Editor) ChangeUser(ctx context.Context, id int, password string, edit func(*state.User) error) (*state.User, *state.State, error) {
	var login state.Login
	if password != "" {
		var err error
		if login, err = newLogin(e.State(), password); err != nil {
			return nil, nil, err
		}
	}
	s, err := e.change(ctx, func(s *state.State) (string, string, error) {
		u := s.Cluster.UserByID(id)
		if u == nil {
			return "", "", userNotFound("%d", id)
		}
		if err := e.requireAdmin(s.IsAdministrator(u) && e.By.User != id); err != nil {
			return "", "", err
		}
		was := *u
		if err := edit(u); err != nil {
			return "", "", err
		}
		if !slices.Equal(u.Roles, was.Roles) && !e.By.MayEverywhere(access.UpdateUser) {
			return "", "", &state.Problem{Code: "unauthorized_action", Text: "you cannot change your own roles"}
		}
		if slices.Equal(u.Roles, was.Roles) && u.Key() == was.Key() && u.Name == was.Name {
			if problem := s.CheckUser(u); problem != nil {
				return "", "", problem
			}
		} else if err := e.check(s, u); err != nil {
			return "", "", err
		}
		if u.Account() != was.Account() && !e.By.MayEverywhere(access.UpdateUser) {
			if err := e.checkOwnName(ctx, s, u.Account()); err != nil {
				return "", "", err
			}
		}
		delete(s.Cluster.Users, was.Key())
		s.Cluster.Users[u.Key()] = u
		if password != "" {
			replacePasswords(u, login)
		}
		return events.UserUpdated, describeChanges(s, &was, u, password != ""), nil
	})
	if err != nil {
		return nil, nil, err
	}
	return s.Cluster.UserByID(id), s, nil
}

// checkOwnName refuses the name of a user inherited from an adopted server. The Keeper would
// overwrite that user, either now or when the caller is granted access to the database.
//
// It applies only to users who rename themselves. A caller who manages users may replace an
// inherited user with a cluster user.
func (e Editor) checkOwnName(ctx context.Context, s *state.State, name string) error {
	ctx, cancel := context.WithTimeout(ctx, propagationTimeout) // other changes are waiting
	defer cancel()
	for _, d := range s.Databases {
		if d.Wanted.Adopted && d.Status != state.Failed && d.Status != state.Deleting && e.checkNotInherited(ctx, s, d, name) != nil {
			// The message omits the database, which may be hidden from the caller.
			return &state.Problem{Code: "name_already_exists", Text: fmt.Sprintf("an adopted database already has a user named %s, or is not responding: choose another name, or ask an administrator", name), Busy: true}
		}
	}
	return nil
}

// describeChanges summarizes the changes to a user for the event log.
func describeChanges(s *state.State, was, is *state.User, password bool) string {
	text := was.Key()
	for _, one := range [][3]string{{"email", was.Email, is.Email}, {"name", was.Name, is.Name}, {"roles", roleNames(s, was.Roles), roleNames(s, is.Roles)}} {
		if one[1] != one[2] {
			text += fmt.Sprintf("; %s %s, was %s", one[0], one[2], one[1])
		}
	}
	if password {
		text += "; password changed"
	}
	return text
}

// replacePasswords makes l the user's only password and ends the user's lockouts. It also forgets
// the known login addresses, which anyone with an old password could have added.
func replacePasswords(u *state.User, l state.Login) {
	u.SetLogins([]state.Login{l})
	u.Origins = nil
	u.Unlocked++
}

// DeleteUser removes a user, which closes the user's connections to databases.
func (e Editor) DeleteUser(ctx context.Context, id int) error {
	_, err := e.change(ctx, func(s *state.State) (string, string, error) {
		u := s.Cluster.UserByID(id)
		if u == nil {
			return "", "", userNotFound("%d", id)
		}
		if id == e.By.User {
			return "", "", state.Invalid("cannot_delete_self", "you cannot delete your own user: ask another administrator, or run \"quorate manager user delete\" as the system user running a manager")
		}
		if err := e.requireAdmin(s.IsAdministrator(u)); err != nil {
			return "", "", err
		}
		delete(s.Cluster.Users, u.Key())
		return events.UserDeleted, fmt.Sprintf("%s: %s", u.Key(), roleNames(s, u.Roles)), nil
	})
	return err
}

// Passwords edits a user's passwords and logs an event of type what. edit receives the current
// verifiers, and that of the new password fresh unless it is empty.
func (e Editor) Passwords(ctx context.Context, name, fresh, what string, edit func(all []state.Login, l state.Login) ([]state.Login, error)) error {
	var login state.Login
	if fresh != "" {
		var err error
		if login, err = newLogin(e.State(), fresh); err != nil {
			return err
		}
	}
	_, err := e.changeAlways(ctx, func(s *state.State) (string, string, error) {
		u := s.Cluster.User(name)
		if u == nil {
			return "", "", userNotFound("%.80q", name)
		}
		if err := e.requireAdmin(s.IsAdministrator(u) && e.By.User != u.ID); err != nil {
			return "", "", err
		}
		all, err := edit(u.Logins(), login)
		if err != nil {
			return "", "", err
		}
		if len(all) > 1 && s.Format < state.RoleObjects {
			return "", "", TooEarly()
		}
		if len(all) > state.MostPasswords {
			return "", "", state.Invalid("too_many_passwords", "%s already has %d passwords: remove one first", u.Key(), state.MostPasswords)
		}
		if len(all) == 1 && fresh != "" {
			replacePasswords(u, all[0])
		} else {
			u.SetLogins(all)
			if fresh != "" {
				u.Unlocked++
			}
		}
		return what, u.Key(), nil
	})
	return err
}

// Replace is an edit for Editor.Passwords that replaces all passwords with the new one.
func Replace(_ []state.Login, l state.Login) ([]state.Login, error) { return []state.Login{l}, nil }

// Add is an edit for Editor.Passwords that adds the new password.
func Add(all []state.Login, l state.Login) ([]state.Login, error) { return append(all, l), nil }

// Without returns an edit for Editor.Passwords that removes a password, unless it is the last one.
func Without(password string) func(all []state.Login, _ state.Login) ([]state.Login, error) {
	return func(all []state.Login, _ state.Login) ([]state.Login, error) {
		for i := range all {
			if right, err := trust.Fits(password, all[i]); err != nil || !right {
				continue
			}
			if len(all) == 1 {
				return nil, state.Invalid("cannot_delete_last_password", "cannot remove the user's only password")
			}
			return slices.Delete(all, i, i+1), nil
		}
		return nil, &state.Problem{Code: "password_not_found", Text: "the user does not have this password", Missing: true}
	}
}

// Draw generates a random password for a database-only user, to whom no policy applies.
func Draw() (string, error) { return GeneratePassword(state.PasswordRules{}) }

// GeneratePassword returns a random password of at least 24 characters that satisfies the policy.
func GeneratePassword(rules state.PasswordRules) (string, error) {
	length := 24
	if rules.Complex {
		if problem := rules.Check(); problem != nil {
			return "", problem
		}
		length = max(length, rules.Least)
	}
	b := make([]byte, length)
	for { // More than half of the attempts contain every required kind of character.
		if _, err := rand.Read(b); err != nil {
			return "", err
		}
		if password := base64.RawURLEncoding.EncodeToString(b)[:length]; rules.Allow(password) == nil {
			return password, nil
		}
	}
}

// SetPasswordRules edits the policy for password complexity and expiry.
func (e Editor) SetPasswordRules(ctx context.Context, edit func(*state.PasswordRules)) error {
	_, err := e.change(ctx, func(s *state.State) (string, string, error) {
		was := s.Cluster.Passwords()
		now := was
		if edit(&now); now == was {
			return "", "", nil
		}
		if problem := now.Check(); problem != nil {
			return "", "", problem
		}
		s.Cluster.PasswordRules = &now
		return events.ClusterUpdated, fmt.Sprintf("password_complexity %t, password_min_length %d, password_expiration_duration %d; was %t, %d, %d", now.Complex, now.Least, now.Days, was.Complex, was.Least, was.Days), nil
	})
	return err
}
