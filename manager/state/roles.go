package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/quorate/quorate/manager/access"
)

// A user has roles. A role determines the user's permissions to manage the cluster (Management).
// Each database gives a role access to its data by assigning it an ACL (Grant). ACLs use Redis's
// syntax and are shared, so a change affects every database and role that uses the ACL.

// Role is a named set of permissions that is assigned to users.
type Role struct {
	ID         int               `json:"id"`
	Name       string            `json:"name"`
	Management access.Management `json:"management"`
	// Databases limits Management to these databases, if it can be limited; nil means all. Deleted
	// databases stay listed: IDs are never reused, and a list that became nil would cover all
	// databases.
	Databases []int `json:"databases"`
	// AllDatabases is the role's ACL in every database, including future ones, that does not grant it
	// another. 0 means none.
	AllDatabases int `json:"all_databases,omitempty"`
}

// ACL is a named Redis ACL rule.
type ACL struct {
	ID   int    `json:"id"`
	Name string `json:"name"`
	Rule string `json:"rule"`
}

// Grant assigns an ACL to a role in one database.
type Grant struct {
	Role int `json:"role_uid"`
	ACL  int `json:"redis_acl_uid"`
}

// Client is a user that exists in only one database, typically for an application. Its passwords
// are valid nowhere else.
type Client struct {
	Name      string    `json:"name"`
	ACL       int       `json:"acl"`
	Passwords []string  `json:"passwords"` // hexadecimal SHA-256 hashes
	Created   time.Time `json:"created"`
}

// The IDs of the built-in role and ACL that cannot be deleted. The ACL is read-only, and the role
// must remain an administrator role.
const (
	Administrators = 1 // role
	FullAccess     = 1 // ACL
)

// completeRoles adds the default roles and ACLs to a state that has none. Below level RoleObjects,
// it also makes every user an administrator.
func (s *State) completeRoles() {
	if len(s.Roles) == 0 {
		s.Roles = map[int]*Role{}
		for i, r := range []Role{{Name: "Admin", Management: access.Admin}, {Name: "Cluster Member", Management: access.ClusterMember}, {Name: "Cluster Viewer", Management: access.ClusterViewer},
			{Name: "DB Member", Management: access.DBMember}, {Name: "DB Viewer", Management: access.DBViewer}, {Name: "None", Management: access.None}} {
			r.ID = i + 1
			s.Roles[r.ID] = &r
		}
	}
	if len(s.ACLs) == 0 {
		s.ACLs = map[int]*ACL{}
		for i, a := range []ACL{{Name: "Full Access", Rule: "+@all ~*"}, {Name: "Read Only", Rule: "+@read ~*"}, {Name: "Not Dangerous", Rule: "+@all -@dangerous ~*"}} {
			a.ID = i + 1
			s.ACLs[a.ID] = &a
		}
	}
	if s.Format < RoleObjects {
		for _, u := range s.Cluster.Users {
			u.Roles = []int{Administrators}
		}
	}
}

// GrantsOf returns the management permissions of a user's roles.
func (s *State) GrantsOf(u *User) (all []access.Grant) {
	for _, id := range u.Roles {
		if r := s.Roles[id]; r != nil {
			all = append(all, access.Grant{Role: r.Management, Databases: r.Databases})
		}
	}
	return all
}

// Is reports whether the Management of any of the user's roles satisfies kind.
func (s *State) Is(u *User, kind func(access.Management) bool) bool {
	return slices.ContainsFunc(s.GrantsOf(u), func(g access.Grant) bool { return kind(g.Role) })
}

// Governs reports whether a user may manage users and their permissions.
func (s *State) Governs(u *User) bool { return s.Is(u, access.Management.Governs) }

// IsAdministrator reports whether a user may do everything.
func (s *State) IsAdministrator(u *User) bool {
	return s.Is(u, func(m access.Management) bool { return m == access.Admin })
}

// Administrated reports whether the cluster has at least one administrator.
func (s *State) Administrated() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.Cluster.Users)), s.IsAdministrator)
}

// RulesIn returns a user's ACLs in a database: those that it grants, in order, followed by those
// from Role.AllDatabases.
func (s *State) RulesIn(d *Database, u *User) (all []*ACL) {
	for _, g := range d.Wanted.Grants {
		if a := s.ACLs[g.ACL]; a != nil && slices.Contains(u.Roles, g.Role) && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	for _, id := range u.Roles {
		r := s.Roles[id]
		if r == nil || d.ID == System || slices.ContainsFunc(d.Wanted.Grants, func(g Grant) bool { return g.Role == id }) {
			continue
		}
		if a := s.ACLs[r.AllDatabases]; a != nil && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	return all
}

// Connects reports whether a user may connect to any database.
func (s *State) Connects(u *User) bool {
	for _, d := range s.Databases {
		if len(s.RulesIn(d, u)) > 0 {
			return true
		}
	}
	return false
}

// Client returns the database's own user with this name, or nil.
func (d *Database) Client(name string) *Client {
	if i := slices.IndexFunc(d.Clients, func(c *Client) bool { return c.Name == name }); i >= 0 {
		return d.Clients[i]
	}
	return nil
}

// CheckGrants validates a database's grants.
func (s *State) CheckGrants(all []Grant) *Problem {
	seen := map[int]bool{}
	for _, g := range all {
		switch {
		case s.Roles[g.Role] == nil:
			return Invalid("invalid_param", "roles_permissions: role %d does not exist", g.Role)
		case s.ACLs[g.ACL] == nil:
			return Invalid("invalid_param", "roles_permissions: ACL %d does not exist", g.ACL)
		case seen[g.Role]:
			return Invalid("invalid_param", "roles_permissions: the role %s is listed twice", s.Roles[g.Role].Name)
		}
		seen[g.Role] = true
	}
	return nil
}

// CheckRole validates a role, including the uniqueness of its name.
func (s *State) CheckRole(r *Role) *Problem {
	if r.Name == "" {
		return Invalid("missing_field", "name is required")
	}
	if problem := CheckName(r.Name); problem != nil {
		return problem
	}
	if !slices.Contains(access.Managements, r.Management) {
		return Invalid("invalid_param", "management: %.40q must be one of %v", string(r.Management), access.Managements)
	}
	if r.Databases != nil && !r.Management.Limitable() {
		return Invalid("invalid_param", "resources: only roles with management db_member or db_viewer can be limited to specific databases; %s applies to the whole cluster", r.Management)
	}
	if r.AllDatabases != 0 {
		if s.ACLs[r.AllDatabases] == nil {
			return Invalid("invalid_param", "all_bdbs_redis_acl_uid: ACL %d does not exist", r.AllDatabases)
		}
		if problem := s.Supports(AllDatabaseRoles, "roles for all databases"); problem != nil {
			return problem
		}
	}
	for _, other := range s.Roles {
		if other.ID != r.ID && other.Name == r.Name {
			return &Problem{Code: "name_already_exists", Text: fmt.Sprintf("role %d already has this name", other.ID), Busy: true}
		}
	}
	return nil
}

// CheckACL validates an ACL, except for the syntax of its rule, which only a server can check.
func (s *State) CheckACL(a *ACL) *Problem {
	if a.Name == "" || strings.TrimSpace(a.Rule) == "" {
		return Invalid("missing_field", "name and acl are required")
	}
	if problem := CheckName(a.Name); problem != nil {
		return problem
	}
	if len(a.Rule) > 8192 || strings.ContainsFunc(a.Rule, unicode.IsControl) {
		return Invalid("invalid_param", "acl: a rule must be at most 8192 bytes long, with no line breaks or other control characters")
	}
	for word := range strings.FieldsSeq(a.Rule) {
		if slices.Contains(authRules, strings.ToLower(word)) || strings.ContainsRune("><#!", rune(word[0])) {
			return Invalid("invalid_param", "acl: %.80q configures authentication, which is not allowed here. Specify only permissions, such as +@read ~public:*", word)
		}
	}
	for _, other := range s.ACLs {
		if other.ID != a.ID && other.Name == a.Name {
			return &Problem{Code: "name_already_exists", Text: fmt.Sprintf("ACL %d already has this name", other.ID), Busy: true}
		}
	}
	return nil
}

// authRules are the Redis ACL rules that configure the account rather than its permissions.
var authRules = []string{"on", "off", "nopass", "resetpass", "reset", "sanitize-payload", "skip-sanitize-payload"}

// AddRole assigns the role an ID and adds it.
func (s *State) AddRole(r *Role) {
	s.Cluster.LastRole = max(s.Cluster.LastRole, slices.Max(slices.Collect(maps.Keys(s.Roles)))) + 1
	r.ID = s.Cluster.LastRole
	s.Roles[r.ID] = r
}

// AddACL assigns the ACL an ID and adds it.
func (s *State) AddACL(a *ACL) {
	s.Cluster.LastACL = max(s.Cluster.LastACL, slices.Max(slices.Collect(maps.Keys(s.ACLs)))) + 1
	a.ID = s.Cluster.LastACL
	s.ACLs[a.ID] = a
}

// NeedsData reports whether to keep the user's fast password hashes (Login.Data). For a user who
// manages users, they are kept only while that user has access to a database.
func (s *State) NeedsData(u *User) bool { return !s.Governs(u) || s.Connects(u) }

// UsersOf returns the cluster users who may connect to a database, ordered by ID.
func (s *State) UsersOf(d *Database) (all []*User) {
	if d == nil || d.ID == System || d.Status == Failed || d.Status == Deleting {
		return nil
	}
	for _, u := range s.Cluster.UserList() {
		if len(s.RulesIn(d, u)) > 0 {
			all = append(all, u)
		}
	}
	return all
}

// accounts returns the names of the cluster users and Clients that should exist in a database.
func (s *State) accounts(d *Database) (names []string) {
	for _, u := range s.UsersOf(d) {
		names = append(names, u.Account())
	}
	if d != nil {
		for _, c := range d.Clients {
			names = append(names, c.Name)
		}
	}
	return names
}

// Settle updates derived data after any change from was to s. It records the users that each
// database must delete (Database.Gone), and erases fast password hashes that are no longer needed.
func (s *State) Settle(was *State) {
	for id, d := range s.Databases {
		names := s.accounts(d)
		for _, name := range was.accounts(was.Databases[id]) {
			if !slices.Contains(d.Gone, name) {
				d.Gone = append(d.Gone, name)
			}
		}
		d.Gone = slices.DeleteFunc(d.Gone, func(name string) bool { return slices.Contains(names, name) })
	}
	for _, u := range s.Cluster.Users {
		if s.NeedsData(u) {
			continue
		}
		all := u.Logins()
		for i := range all {
			all[i].Data = ""
		}
		u.SetLogins(all)
	}
}
