package remote

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// User is a cluster user, who can log in to the managers.
type User struct {
	ID      int    `json:"uid"`
	Name    string `json:"name"`
	Email   string `json:"email"`
	Roles   []int  `json:"role_uids"`
	Status  string `json:"status"`
	Account string `json:"database_user"` // the user's name in databases
}

// Role is a named set of permissions that is assigned to users.
type Role struct {
	ID           int      `json:"uid"`
	Name         string   `json:"name"`
	Management   string   `json:"management"`
	Users        []string `json:"users"`
	AllDatabases int      `json:"all_bdbs_redis_acl_uid"` // the role's ACL in all databases, or 0
	Resources    []struct {
		IDs []string `json:"uids"`
	} `json:"resources"`
}

// ACL is a named Redis ACL rule, which several databases and roles can use.
type ACL struct {
	ID     int    `json:"uid"`
	Name   string `json:"name"`
	Rule   string `json:"acl"`
	UsedBy []struct {
		Database string `json:"bdb_name"`
		Role     string `json:"role_name"`
		User     string `json:"user"`
	} `json:"used_by"`
}

// Grant assigns an ACL to the users of a role in one database.
type Grant struct {
	Role int `json:"role_uid"`
	ACL  int `json:"redis_acl_uid"`
}

// API paths of the access control objects.
const (
	usersPath = "/v1/users"
	rolesPath = "/v1/roles"
	aclsPath  = "/v1/redis_acls"

	groupsPath = "/v1/ldap_mappings"
)

// paths maps the kinds that Keep and Drop accept to their API paths.
var paths = map[string]string{"user": usersPath, "role": rolesPath, "acl": aclsPath, "group": groupsPath}

// Users returns all users.
func (c *Client) Users(ctx context.Context) (all []User, err error) {
	err = c.Ask(ctx, http.MethodGet, usersPath, nil, &all)
	return all, err
}

// Roles returns all roles.
func (c *Client) Roles(ctx context.Context) (all []Role, err error) {
	err = c.Ask(ctx, http.MethodGet, rolesPath, nil, &all)
	return all, err
}

// ACLs returns all ACLs.
func (c *Client) ACLs(ctx context.Context) (all []ACL, err error) {
	err = c.Ask(ctx, http.MethodGet, aclsPath, nil, &all)
	return all, err
}

// findByName returns the element with the given name or, failing that, with that numeric ID.
func findByName[T any](all []T, what, name string, is func(T) (id int, names []string)) (T, error) {
	for _, one := range all {
		if _, names := is(one); slices.Contains(names, name) {
			return one, nil
		}
	}
	for _, one := range all {
		if id, _ := is(one); strconv.Itoa(id) == name {
			return one, nil
		}
	}
	var none T
	return none, &Refusal{Status: http.StatusNotFound, Code: "invalid_param", Text: fmt.Sprintf("%s %.80s does not exist", what, name)}
}

// FindUser returns a user by name, e-mail address or ID.
func (c *Client) FindUser(ctx context.Context, name string) (User, error) {
	all, err := c.Users(ctx)
	if err != nil {
		return User{}, err
	}
	return findByName(all, "user", name, func(u User) (int, []string) { return u.ID, []string{u.Name, u.Email} })
}

// FindRole returns a role by its name or number.
func (c *Client) FindRole(ctx context.Context, name string) (Role, error) {
	all, err := c.Roles(ctx)
	if err != nil {
		return Role{}, err
	}
	return findByName(all, "role", name, func(r Role) (int, []string) { return r.ID, []string{r.Name} })
}

// FindACL returns an ACL by its name or number.
func (c *Client) FindACL(ctx context.Context, name string) (ACL, error) {
	all, err := c.ACLs(ctx)
	if err != nil {
		return ACL{}, err
	}
	return findByName(all, "ACL", name, func(a ACL) (int, []string) { return a.ID, []string{a.Name} })
}

// generatedPassword is a response with a password that the manager generated. The password cannot
// be retrieved again.
type generatedPassword struct {
	Password string `json:"password"`
}

// CreateUser creates a user from API fields. If they include no password, the manager generates
// one, which is returned.
func (c *Client) CreateUser(ctx context.Context, fields map[string]any) (string, error) {
	var said generatedPassword
	err := c.Ask(ctx, http.MethodPost, usersPath, fields, &said)
	return said.Password, err
}

// Keep creates an object if id is 0, and otherwise updates it. kind is user, role, acl or group.
func (c *Client) Keep(ctx context.Context, kind string, id int, fields map[string]any) error {
	path := paths[kind]
	if id == 0 {
		return c.Ask(ctx, http.MethodPost, path, fields, nil)
	}
	return c.Ask(ctx, http.MethodPut, fmt.Sprintf("%s/%d", path, id), fields, nil)
}

// Drop deletes an object. kind is as for Keep.
func (c *Client) Drop(ctx context.Context, kind string, id int) error {
	return c.Ask(ctx, http.MethodDelete, fmt.Sprintf("%s/%d", paths[kind], id), nil, nil)
}

// Grant gives a role an ACL in a database. An acl of 0 revokes the grant.
func (c *Client) Grant(ctx context.Context, database, role, acl int) error {
	type grants struct {
		All []Grant `json:"roles_permissions"`
	}
	return update(ctx, c, fmt.Sprintf("/v1/bdbs/%d", database), func(now grants) map[string]any {
		all := slices.DeleteFunc(now.All, func(g Grant) bool { return g.Role == role })
		if acl != 0 {
			all = append(all, Grant{role, acl})
		}
		return map[string]any{"roles_permissions": append([]Grant{}, all...)}
	})
}

// UserTable shows users with the names of their roles.
func UserTable(users []User, roles []Role) *Table {
	t := &Table{Columns: []string{"ID", "NAME", "EMAIL", "ROLES", "STATUS"}}
	for _, u := range users {
		t.Rows = append(t.Rows, []string{strconv.Itoa(u.ID), dash(u.Name), dash(u.Email), dash(namesOf(roles, u.Roles)), u.Status})
	}
	return t
}

// namesOf returns the comma-separated names of the roles with the given IDs.
func namesOf(roles []Role, ids []int) string {
	var names []string
	for _, r := range roles {
		if slices.Contains(ids, r.ID) {
			names = append(names, r.Name)
		}
	}
	return strings.Join(names, ", ")
}

func dash(text string) string {
	if text == "" {
		return "-"
	}
	return text
}

// RoleTable shows roles.
func RoleTable(all []Role) *Table {
	t := &Table{Columns: []string{"ID", "NAME", "MANAGEMENT", "DATABASES", "USERS"}}
	for _, r := range all {
		about := "all"
		if r.Resources != nil {
			var ids []string
			for _, one := range r.Resources {
				ids = append(ids, one.IDs...)
			}
			about = dash(strings.Join(ids, ", "))
		}
		t.Rows = append(t.Rows, []string{strconv.Itoa(r.ID), r.Name, r.Management, about, dash(strings.Join(r.Users, ", "))})
	}
	return t
}

// ACLTable lists ACLs and where they are used.
func ACLTable(all []ACL) *Table {
	t := &Table{Columns: []string{"ID", "NAME", "RULE", "USED BY"}}
	for _, a := range all {
		var by []string
		for _, u := range a.UsedBy {
			by = append(by, u.Role+u.User+" in "+u.Database) // one of them is empty
		}
		t.Rows = append(t.Rows, []string{strconv.Itoa(a.ID), a.Name, a.Rule, dash(strings.Join(by, ", "))})
	}
	return t
}
