package users

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/state"
)

// This file edits database-only users (state.Client), which are meant for applications. Such a user
// cannot log in to the managers or to other databases, which limits the damage from a leaked
// password. It can have two passwords during a rotation.

const maxClientPasswords = 2

// CreateClient adds a database-only user with an ACL.
func (e Editor) CreateClient(ctx context.Context, database int, name string, acl int, password string) error {
	if err := e.checkNameFree(ctx, database, name); err != nil {
		return err
	}
	if err := checkClientPassword(password); err != nil {
		return err
	}
	return e.onDatabase(ctx, database, func(s *state.State, d *state.Database) (string, string, error) {
		a := s.ACLs[acl]
		if a == nil {
			return "", "", notFound("redis_acl", acl)
		}
		if problem := nameTaken(s, d, name); problem != nil {
			return "", "", problem
		}
		d.Clients = append(slices.Clone(d.Clients), &state.Client{Name: name, ACL: acl, Passwords: []string{Hash(password)}, Created: time.Now().UTC().Truncate(time.Second)})
		return events.AccountCreated, fmt.Sprintf("%s: %s", name, a.Name), nil
	})
}

func checkClientPassword(password string) error {
	if password == "" || len(password) > 1024 {
		return state.Invalid("missing_password", "password: must have 1 to 1024 characters")
	}
	return nil
}

func nameTaken(s *state.State, d *state.Database, name string) error {
	if name == "" || len(name) > 256 || strings.ContainsFunc(name, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) }) || slices.Contains([]string{"default", "quorate-manager"}, name) {
		return state.Invalid("invalid_param", "name: %.80q must have 1 to 256 printable characters without spaces, and must not be default or quorate-manager", name)
	}
	taken := d.Client(name) != nil
	for _, role := range ldap.InDatabases(s) {
		taken = taken || ldap.AccountOf(role) == name
	}
	for _, u := range s.Cluster.Users {
		taken = taken || u.Account() == name
	}
	if taken {
		return &state.Problem{Code: "name_already_exists", Text: fmt.Sprintf("user %s already exists", name), Busy: true}
	}
	return nil
}

// checkNameFree checks that a name is valid and unused. It also queries the database, because users
// inherited from an adopted server are not in the state.
func (e Editor) checkNameFree(ctx context.Context, database int, name string) error {
	s := e.State()
	d := s.Databases[database]
	if d == nil { // the local state may be stale; onDatabase checks again
		return nil
	}
	if err := nameTaken(s, d, name); err != nil {
		return err
	}
	return e.checkNotInherited(ctx, s, d, name)
}

// checkNotInherited checks that a database has no user with a name that is unused in the state.
func (e Editor) checkNotInherited(ctx context.Context, s *state.State, d *state.Database, name string) error {
	for _, at := range e.Reachable(d) {
		texts, err := e.Command(ctx, s, d, at, []any{"ACL", "USERS"})
		if err != nil {
			continue
		}
		if slices.Contains(strings.Fields(strings.Trim(texts[0], "[]")), name) && !slices.Contains(d.Gone, name) {
			return &state.Problem{Code: "name_already_exists", Text: fmt.Sprintf("user %s already exists on the adopted server: remove that user first, or change its password instead", name), Busy: true}
		}
		return nil
	}
	return &state.Problem{Code: "db_unavailable", Text: "cannot check the users that came from the adopted server because " + d.Wanted.Name + " is not responding", Busy: true}
}

// onDatabase is change for one database. It prefixes the event's text with the database's name.
func (e Editor) onDatabase(ctx context.Context, database int, edit func(*state.State, *state.Database) (what, text string, err error)) error {
	e.database = database
	_, err := e.change(ctx, func(s *state.State) (string, string, error) {
		d := s.Databases[database]
		if d == nil || database == state.System {
			return "", "", &state.Problem{Code: "db_not_found", Text: fmt.Sprintf("database %d does not exist", database), Missing: true}
		}
		what, text, err := edit(s, d)
		return what, d.Wanted.Name + ": " + text, err
	})
	return err
}

// onClient is change for one database-only user.
func (e Editor) onClient(ctx context.Context, database int, name string, edit func(*state.State, *state.Database, *state.Client) (what, text string, err error)) error {
	return e.onDatabase(ctx, database, func(s *state.State, d *state.Database) (string, string, error) {
		c := d.Client(name)
		if c == nil {
			return "", "", userNotFound("%.80q of the database %s", name, d.Wanted.Name)
		}
		return edit(s, d, c)
	})
}

// DeleteClient removes a database-only user, which closes its connections.
func (e Editor) DeleteClient(ctx context.Context, database int, name string) error {
	return e.onClient(ctx, database, name, func(_ *state.State, d *state.Database, c *state.Client) (string, string, error) {
		d.Clients = slices.DeleteFunc(slices.Clone(d.Clients), func(one *state.Client) bool { return one == c })
		return events.AccountRemoved, name, nil
	})
}

// SetClientACL replaces the ACL of a database-only user.
func (e Editor) SetClientACL(ctx context.Context, database int, name string, acl int) error {
	return e.onClient(ctx, database, name, func(s *state.State, _ *state.Database, c *state.Client) (string, string, error) {
		a, was := s.ACLs[acl], s.ACLs[c.ACL]
		if a == nil {
			return "", "", notFound("redis_acl", acl)
		}
		c.ACL = acl
		return events.AccountUpdated, fmt.Sprintf("%s: %s, was %s", name, a.Name, was.Name), nil
	})
}

// SetClientPassword replaces all passwords of a database-only user with one.
func (e Editor) SetClientPassword(ctx context.Context, database int, name, password string) error {
	return e.clientPasswords(ctx, database, name, password, func([]string, string) ([]string, error) { return nil, nil })
}

// AddClientPassword gives a database-only user a second password.
func (e Editor) AddClientPassword(ctx context.Context, database int, name, password string) error {
	return e.clientPasswords(ctx, database, name, password, func(all []string, one string) ([]string, error) {
		if all = slices.DeleteFunc(all, func(p string) bool { return p == one }); len(all) >= maxClientPasswords {
			return nil, state.Invalid("too_many_passwords", "%s already has two passwords, the maximum for password rotation: remove one first", name)
		}
		return all, nil
	})
}

// clientPasswords gives a database-only user a new password. keep receives the existing hashes and
// the new one, and returns the existing hashes to retain.
func (e Editor) clientPasswords(ctx context.Context, database int, name, password string, keep func(all []string, one string) ([]string, error)) error {
	if err := checkClientPassword(password); err != nil {
		return err
	}
	return e.onClient(ctx, database, name, func(_ *state.State, _ *state.Database, c *state.Client) (string, string, error) {
		one := Hash(password)
		stay, err := keep(slices.Clone(c.Passwords), one)
		c.Passwords = append(stay, one)
		return events.AccountPassword, fmt.Sprintf("%s: %d passwords are valid", name, len(c.Passwords)), err
	})
}

// RemoveClientPassword removes a password of a database-only user, unless it is the last one.
func (e Editor) RemoveClientPassword(ctx context.Context, database int, name, password string) error {
	return e.onClient(ctx, database, name, func(_ *state.State, _ *state.Database, c *state.Client) (string, string, error) {
		i := slices.Index(c.Passwords, Hash(password))
		switch {
		case i < 0:
			return "", "", &state.Problem{Code: "password_not_found", Text: name + " does not have this password", Missing: true}
		case len(c.Passwords) == 1:
			return "", "", state.Invalid("cannot_delete_last_password", "cannot remove the only password of %s: remove the user instead if it is no longer needed", name)
		}
		c.Passwords = slices.Delete(slices.Clone(c.Passwords), i, i+1)
		return events.AccountPassword, name + ": one password is valid", nil
	})
}
