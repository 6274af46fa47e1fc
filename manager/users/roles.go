package users

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
)

// This file edits the objects of role-based access control. An ACL is a named Redis ACL rule. A
// role gives its users a level of access to cluster management. A grant gives a role an ACL in one
// database, and thus access to its data.

// notFound returns the error for a missing role or ACL.
func notFound(kind string, id int) error {
	return &state.Problem{Code: kind + "_not_exist", Text: fmt.Sprintf("%s %d does not exist", map[string]string{"role": "role", "redis_acl": "ACL"}[kind], id), Missing: true}
}

// CreateRole adds a role, and returns it.
func (e Editor) CreateRole(ctx context.Context, r state.Role) (*state.Role, *state.State, error) {
	s, err := e.change(ctx, func(s *state.State) (string, string, error) {
		made := r
		made.ID = 0
		if problem := checkRole(s, &made); problem != nil {
			return "", "", problem
		}
		if err := e.requireAdmin(made.Management == access.Admin); err != nil {
			return "", "", err
		}
		if err := e.mayGrantEverywhere(made.AllDatabases != 0); err != nil {
			return "", "", err
		}
		s.AddRole(&made)
		r.ID = made.ID
		return events.RoleCreated, fmt.Sprintf("%s: %s", made.Name, describeRole(s, &made)), nil
	})
	if err != nil {
		return nil, nil, err
	}
	return s.Roles[r.ID], s, nil
}

func checkRole(s *state.State, r *state.Role) *state.Problem {
	for _, id := range r.Databases {
		if id == state.System || id > s.Cluster.LastDatabase {
			return state.Invalid("invalid_param", "resources: database %d does not exist", id)
		}
	}
	return s.CheckRole(r)
}

// describeRole summarizes a role's permissions for the event log.
func describeRole(s *state.State, r *state.Role) string {
	text := string(r.Management)
	if r.Databases != nil {
		text += fmt.Sprintf(" of databases %v", r.Databases)
	}
	if a := s.ACLs[r.AllDatabases]; a != nil {
		text += fmt.Sprintf(", with the ACL %s in all databases", a.Name)
	}
	return text
}

// ChangeRole edits a role, which affects all its users.
func (e Editor) ChangeRole(ctx context.Context, id int, edit func(*state.Role) error) (*state.Role, *state.State, error) {
	s, err := e.change(ctx, func(s *state.State) (string, string, error) {
		r := s.Roles[id]
		if r == nil {
			return "", "", notFound("role", id)
		}
		was := *r
		if err := edit(r); err != nil {
			return "", "", err
		}
		if problem := checkRole(s, r); problem != nil {
			return "", "", problem
		}
		if id == state.Administrators && r.Management != access.Admin {
			return "", "", state.Invalid("change_last_admin_role_not_allowed", "%s must remain an administrator role: create another role and assign that instead", was.Name)
		}
		if err := e.requireAdmin((was.Management == access.Admin) != (r.Management == access.Admin)); err != nil {
			return "", "", err
		}
		if err := e.mayGrantEverywhere(r.AllDatabases != was.AllDatabases); err != nil {
			return "", "", err
		}
		return events.RoleUpdated, fmt.Sprintf("%s: %s, was %s: %s", r.Name, describeRole(s, r), was.Name, describeRole(s, &was)), nil
	})
	if err != nil {
		return nil, nil, err
	}
	return s.Roles[id], s, nil
}

// DeleteRole removes a role and its grants in all databases. It fails if a cluster user has the
// role.
func (e Editor) DeleteRole(ctx context.Context, id int) error {
	_, err := e.change(ctx, func(s *state.State) (string, string, error) {
		r := s.Roles[id]
		if r == nil {
			return "", "", notFound("role", id)
		}
		if id == state.Administrators {
			return "", "", state.Invalid("change_last_admin_role_not_allowed", "%s cannot be deleted: the cluster needs an administrator role", r.Name)
		}
		if users := UsersOf(s, id); len(users) > 0 {
			return "", "", &state.Problem{Code: "role_in_use", Text: fmt.Sprintf("%s is used by %d users: %.300s. Give them another role first", r.Name, len(users), strings.Join(users, ", ")), Busy: true}
		}
		var left []string
		for _, d := range s.Databases {
			with := len(d.Wanted.Grants)
			d.Wanted.Grants = slices.DeleteFunc(slices.Clone(d.Wanted.Grants), func(g state.Grant) bool { return g.Role == id })
			if len(d.Wanted.Grants) < with {
				left = append(left, d.Wanted.Name)
			}
		}
		delete(s.Roles, id)
		text := r.Name + ": " + describeRole(s, r)
		if left != nil {
			slices.Sort(left)
			text += fmt.Sprintf("; its permissions in %.300s were also removed", strings.Join(left, ", "))
		}
		return events.RoleDeleted, text, nil
	})
	return err
}

// UsersOf returns the keys (User.Key) of the cluster users who have a role.
func UsersOf(s *state.State, role int) (names []string) {
	for _, u := range s.Cluster.UserList() {
		if slices.Contains(u.Roles, role) {
			names = append(names, u.Key())
		}
	}
	return names
}

// invalidRule is appended to the rules under validation, so that ACL SETUSER always fails and
// stores nothing. If the error names invalidRule, all preceding rules are valid.
const invalidRule = "."

// validateRule has a server check a rule's syntax. It uses the system database, which is an
// ordinary server with a node on every machine.
func (e Editor) validateRule(ctx context.Context, rule string) error {
	s := e.State()
	d := s.Databases[state.System]
	command := []any{"ACL", "SETUSER", "quorate-manager", "reset"}
	for word := range strings.FieldsSeq(rule) {
		command = append(command, word)
	}
	marker := invalidRule
	for strings.Contains(rule, marker) { // an error about the rule must not look like one about the marker
		marker += invalidRule
	}
	var last error
	for _, at := range e.Reachable(d) {
		_, last = e.Command(ctx, s, d, at, append(command, marker))
		if last == nil {
			return fmt.Errorf("cannot validate the rule: a server accepted the invalid rule %q", marker)
		}
		_, text, refused := strings.Cut(last.Error(), "ERR ")
		switch {
		case !refused:
			continue // the member is unavailable
		case strings.Contains(text, "'"+marker+"'"):
			return nil
		}
		return state.Invalid("invalid_param", "acl: %s", text)
	}
	return &state.Problem{Code: "no_quorum", Text: fmt.Sprintf("no server is available to validate the rule: %v", last), Busy: true}
}

// CreateACL adds an ACL, and returns it.
func (e Editor) CreateACL(ctx context.Context, a state.ACL) (*state.ACL, *state.State, error) {
	if problem := e.State().CheckACL(&a); problem != nil {
		return nil, nil, problem
	}
	if err := e.validateRule(ctx, a.Rule); err != nil {
		return nil, nil, err
	}
	s, err := e.change(ctx, func(s *state.State) (string, string, error) {
		made := a
		made.ID = 0
		if problem := s.CheckACL(&made); problem != nil {
			return "", "", problem
		}
		s.AddACL(&made)
		a.ID = made.ID
		return events.ACLCreated, fmt.Sprintf("%s: %s", made.Name, made.Rule), nil
	})
	if err != nil {
		return nil, nil, err
	}
	return s.ACLs[a.ID], s, nil
}

// readOnlyACL returns the error for an attempt to change or delete the built-in ACL.
func readOnlyACL(a *state.ACL) error {
	return &state.Problem{Code: "read_only", Text: a.Name + " cannot be changed or deleted: create another ACL", Busy: true}
}

// ChangeACL changes an ACL wherever it is used.
func (e Editor) ChangeACL(ctx context.Context, id int, edit func(*state.ACL)) (*state.ACL, *state.State, error) {
	now := e.State().ACLs[id]
	if now == nil {
		return nil, nil, notFound("redis_acl", id)
	}
	if id == state.FullAccess {
		return nil, nil, readOnlyACL(now)
	}
	then := *now
	edit(&then)
	if problem := e.State().CheckACL(&then); problem != nil {
		return nil, nil, problem
	}
	if err := e.validateRule(ctx, then.Rule); err != nil {
		return nil, nil, err
	}
	s, err := e.change(ctx, func(s *state.State) (string, string, error) {
		a := s.ACLs[id]
		if a == nil {
			return "", "", notFound("redis_acl", id)
		}
		was := *a
		if edit(a); a.Rule != then.Rule {
			return "", "", &state.Problem{Code: "busy", Text: "the ACL was changed concurrently: try again", Busy: true}
		}
		if problem := s.CheckACL(a); problem != nil {
			return "", "", problem
		}
		return events.ACLUpdated, fmt.Sprintf("%s: %s, was %s: %s", a.Name, a.Rule, was.Name, was.Rule), nil
	})
	if err != nil {
		return nil, nil, err
	}
	return s.ACLs[id], s, nil
}

// DeleteACL removes an ACL. It fails if the ACL is in use.
func (e Editor) DeleteACL(ctx context.Context, id int) error {
	_, err := e.change(ctx, func(s *state.State) (string, string, error) {
		a := s.ACLs[id]
		if a == nil {
			return "", "", notFound("redis_acl", id)
		}
		if id == state.FullAccess {
			return "", "", readOnlyACL(a)
		}
		if by := UsedBy(s, id); len(by) > 0 {
			var all []string
			for _, u := range by {
				all = append(all, u.String())
			}
			return "", "", &state.Problem{Code: "redis_acl_in_use", Text: fmt.Sprintf("%s is in use by %.300s. Give them another ACL first", a.Name, strings.Join(all, ", ")), Busy: true}
		}
		delete(s.ACLs, id)
		return events.ACLDeleted, fmt.Sprintf("%s: %s", a.Name, a.Rule), nil
	})
	return err
}

// Use is an assignment of an ACL to a role or a database-only user.
type Use struct {
	Database int    `json:"bdb_uid"` // 0 means all databases
	Name     string `json:"bdb_name"`
	Role     int    `json:"role_uid,omitempty"`
	RoleName string `json:"role_name,omitempty"`
	User     string `json:"user,omitempty"` // a database-only user
}

func (u Use) String() string {
	if u.User != "" {
		return fmt.Sprintf("user %s of %s", u.User, u.Name)
	}
	return fmt.Sprintf("role %s in %s", u.RoleName, u.Name)
}

// UsedBy returns all assignments of an ACL.
func UsedBy(s *state.State, acl int) []Use {
	all := []Use{}
	for _, id := range slices.Sorted(maps.Keys(s.Roles)) {
		if r := s.Roles[id]; r.AllDatabases == acl {
			all = append(all, Use{Name: "all databases", Role: id, RoleName: r.Name})
		}
	}
	for _, id := range s.DatabaseIDs() {
		d := s.Databases[id]
		for _, g := range d.Wanted.Grants {
			if r := s.Roles[g.Role]; g.ACL == acl && r != nil {
				all = append(all, Use{Database: id, Name: d.Wanted.Name, Role: r.ID, RoleName: r.Name})
			}
		}
		for _, c := range d.Clients {
			if c.ACL == acl {
				all = append(all, Use{Database: id, Name: d.Wanted.Name, User: c.Name})
			}
		}
	}
	return all
}

// Grant replaces a database's assignments of ACLs to roles. It works even while the database is
// being changed or is unreachable.
func (e Editor) Grant(ctx context.Context, database int, all []state.Grant) (*state.Database, error) {
	e.database = database
	s, err := e.change(ctx, func(s *state.State) (string, string, error) {
		d := s.Databases[database]
		if d == nil || database == state.System {
			return "", "", &state.Problem{Code: "db_not_found", Text: fmt.Sprintf("database %d does not exist", database), Missing: true}
		}
		if problem := s.CheckGrants(all); problem != nil {
			return "", "", problem
		}
		was := d.Wanted.Grants
		if d.Wanted.Grants = all; slices.Equal(was, all) {
			return "", "", nil
		}
		return events.DatabaseUpdated, fmt.Sprintf("%s: roles_permissions %s, was %s", d.Wanted.Name, describeGrants(s, all), describeGrants(s, was)), nil
	})
	if err != nil {
		return nil, err
	}
	return s.Databases[database], nil
}

// describeGrants summarizes grants for the event log.
func describeGrants(s *state.State, all []state.Grant) string {
	var text []string
	for _, g := range all {
		if r, a := s.Roles[g.Role], s.ACLs[g.ACL]; r != nil && a != nil {
			text = append(text, r.Name+": "+a.Name)
		}
	}
	if text == nil {
		return "nobody"
	}
	return strings.Join(text, ", ")
}
