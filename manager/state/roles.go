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

// A user has roles. A role says what he may do with the cluster (Management), and each database says by an ACL what a role may do with its data
// (Grant). ACLs are in Redis's own words, and as many databases and roles as want to can share one: whoever changes it changes it for all.

// Role is what several users have in common.
type Role struct {
	ID         int               `json:"id"`
	Name       string            `json:"name"`
	Management access.Management `json:"management"`
	// Databases are the only ones that it manages, if Management can be limited; nil: all. Those that are deleted stay in it: their numbers don't
	// come back, and without any it would be about all.
	Databases []int `json:"databases"`
	// AllDatabases is the role's ACL in every database, including future ones, that does not grant it
	// another. 0 means none.
	AllDatabases int `json:"all_databases,omitempty"`
}

// ACL is a rule for clients of databases.
type ACL struct {
	ID   int    `json:"id"`
	Name string `json:"name"`
	Rule string `json:"rule"`
}

// Grant is which ACL the users of a role have in a database.
type Grant struct {
	Role int `json:"role_uid"`
	ACL  int `json:"redis_acl_uid"`
}

// Client is a user that only one database has, as for an application. His passwords open nothing else.
type Client struct {
	Name      string    `json:"name"`
	ACL       int       `json:"acl"`
	Passwords []string  `json:"passwords"` // as Wanted has them
	Created   time.Time `json:"created"`
}

// Numbers of what every cluster has from the start. Nobody can change or delete these two.
const (
	Administrators = 1 // role
	FullAccess     = 1 // ACL
)

// completeRoles adds the roles and ACLs that a cluster begins with, if the state is from a time before them: all users were administrators.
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

// GrantsOf returns what the roles of a user allow with the cluster.
func (s *State) GrantsOf(u *User) (all []access.Grant) {
	for _, id := range u.Roles {
		if r := s.Roles[id]; r != nil {
			all = append(all, access.Grant{Role: r.Management, Databases: r.Databases})
		}
	}
	return all
}

// Is reports whether one of a user's roles is of such a kind.
func (s *State) Is(u *User, kind func(access.Management) bool) bool {
	return slices.ContainsFunc(s.GrantsOf(u), func(g access.Grant) bool { return kind(g.Role) })
}

// Governs reports whether a user decides who may do what.
func (s *State) Governs(u *User) bool { return s.Is(u, access.Management.Governs) }

// IsAdministrator reports whether a user may do everything.
func (s *State) IsAdministrator(u *User) bool {
	return s.Is(u, func(m access.Management) bool { return m == access.Admin })
}

// Administrated reports whether somebody is left who may do everything.
func (s *State) Administrated() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(s.Cluster.Users)), s.IsAdministrator)
}

// RulesIn returns the ACLs that a user has in a database, in the order in which it grants them.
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

// Client returns the user of that name that only the database has, nil if it has none.
func (d *Database) Client(name string) *Client {
	if i := slices.IndexFunc(d.Clients, func(c *Client) bool { return c.Name == name }); i >= 0 {
		return d.Clients[i]
	}
	return nil
}

// CheckGrants returns what is wrong with the roles of a database, nil if nothing is.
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

// CheckRole returns what speaks against a role, nil if nothing does.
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

// CheckACL returns what speaks against an ACL, nil if nothing does. Only a server can say whether its rule is one.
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
		if slices.Contains(aboutLogins, strings.ToLower(word)) || strings.ContainsRune("><#!", rune(word[0])) {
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

// aboutLogins are Redis's rules that say how a user logs in, and not what he may do.
var aboutLogins = []string{"on", "off", "nopass", "resetpass", "reset", "sanitize-payload", "skip-sanitize-payload"}

// AddRole gives a role a number, and adds it.
func (s *State) AddRole(r *Role) {
	s.Cluster.LastRole = max(s.Cluster.LastRole, slices.Max(slices.Collect(maps.Keys(s.Roles)))) + 1
	r.ID = s.Cluster.LastRole
	s.Roles[r.ID] = r
}

// AddACL gives an ACL a number, and adds it.
func (s *State) AddACL(a *ACL) {
	s.Cluster.LastACL = max(s.Cluster.LastACL, slices.Max(slices.Collect(maps.Keys(s.ACLs)))) + 1
	a.ID = s.Cluster.LastACL
	s.ACLs[a.ID] = a
}

// NeedsData reports whether databases may have to know a user's passwords. Those who decide over others have to be able to connect to one now: see Login.
func (s *State) NeedsData(u *User) bool { return !s.Governs(u) || s.Connects(u) }

// UsersOf returns the users of the cluster who may connect to a database, in the order of their numbers.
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

// accounts returns the names of all users that a database is to know.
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

// Settle notes what follows from a change of another state into this one, whoever has made it: which users databases have to forget, and whose passwords
// they need no more.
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
