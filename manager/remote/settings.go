package remote

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
)

// Settings describes the configuration of an identity provider (SSO or LDAP). It converts between
// NAME=VALUE arguments on the command line and the API's JSON object.
type Settings struct {
	Path   string
	Secret string // the field that is prompted for and never displayed
	fields []field
}

// field is a setting that can be given as NAME=VALUE.
type field struct {
	name    string
	parent  string // the nested JSON object that contains it; "" for the top level
	apiName string // its JSON key, if different from name
	kind    kind
}

// kind is the command-line syntax of a value.
type kind int

const (
	text   kind = iota
	list        // separated by commas
	flag        // true or false
	number      // seconds
	query       // BASE (FILTER) [SCOPE]
	file        // the path of a PEM file
)

// The settings of single sign-on and of the LDAP directory.
var (
	SSO = &Settings{Path: "/v1/cluster/sso", Secret: "client_secret", fields: []field{
		{name: "issuer", parent: "issuer", apiName: "id"}, {name: "ca_cert", parent: "issuer", kind: file}, {name: "address", parent: "service"}, {name: "client_id", parent: "oidc"}, {name: "client_secret", parent: "oidc"},
		{name: "name_claim", parent: "oidc"}, {name: "groups_claim", parent: "oidc"}, {name: "scopes", parent: "oidc", kind: list}, {name: "control_plane", kind: flag}, {name: "enforce_control_plane", kind: flag}}}
	LDAP = &Settings{Path: "/v1/cluster/ldap", Secret: "bind_pass", fields: []field{
		{name: "uris", kind: list}, {name: "starttls", kind: flag}, {name: "ca_cert", kind: file}, {name: "bind_dn"}, {name: "bind_pass"}, {name: "user_dn_template"}, {name: "user_dn_query", kind: query},
		{name: "dn_group_attr"}, {name: "dn_group_query", kind: query}, {name: "control_plane", kind: flag}, {name: "data_plane", kind: flag}, {name: "cache_ttl", kind: number}, {name: "directory_timeout_s", kind: number}}}
)

// Names returns the names that Read accepts as arguments.
func (s *Settings) Names() (all []string) {
	for _, f := range s.fields {
		if f.name != s.Secret {
			all = append(all, f.name)
		}
	}
	return all
}

// Read builds the API object from arguments such as control_plane=true, and from the secret unless
// it is empty.
func (s *Settings) Read(words []string, secret string) (map[string]any, error) {
	all := map[string]any{}
	for _, word := range words {
		name, value, given := strings.Cut(word, "=")
		i := slices.IndexFunc(s.fields, func(f field) bool { return f.name == name })
		if i < 0 || !given || name == s.Secret {
			return nil, fmt.Errorf("invalid setting %s: expected NAME=VALUE, where NAME is one of %s", Clean(word), strings.Join(s.Names(), ", "))
		}
		v, err := s.fields[i].kind.read(value)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		s.fields[i].put(all, v)
	}
	if secret != "" {
		s.fields[slices.IndexFunc(s.fields, func(f field) bool { return f.name == s.Secret })].put(all, secret)
	}
	return all, nil
}

func (f *field) key() string {
	if f.apiName != "" {
		return f.apiName
	}
	return f.name
}

func (f *field) put(all map[string]any, v any) {
	if f.parent != "" {
		if all[f.parent] == nil {
			all[f.parent] = map[string]any{}
		}
		all = all[f.parent].(map[string]any)
	}
	all[f.key()] = v
}

func (k kind) read(value string) (any, error) {
	switch k {
	case list:
		return strings.FieldsFunc(value, func(r rune) bool { return r == ',' }), nil
	case flag:
		return strconv.ParseBool(value)
	case number:
		return strconv.Atoi(value)
	case file:
		if value == "" {
			return "", nil
		}
		b, err := os.ReadFile(value)
		return string(b), err
	case query:
		base, filter, is := strings.Cut(value, " (")
		end := strings.LastIndexByte(filter, ')')
		if !is || end < 0 {
			return nil, fmt.Errorf("expected a base DN followed by a filter, such as \"ou=users,dc=example (uid=%%u)\"")
		}
		return map[string]any{"base": base, "filter": "(" + filter[:end+1], "scope": strings.TrimSpace(filter[end+1:])}, nil
	}
	return value, nil
}

// Table formats an API response in the syntax of the command line.
func (s *Settings) Table(now map[string]any) *Table {
	t := &Table{Columns: []string{"NAME", "VALUE"}}
	for _, f := range s.fields {
		from := now
		if f.parent != "" {
			from, _ = now[f.parent].(map[string]any)
		}
		if v := from[f.key()]; v != nil {
			t.Rows = append(t.Rows, []string{f.name, dash(f.kind.write(v))})
		}
	}
	return t
}

func (k kind) write(v any) string {
	switch v := v.(type) {
	case []any:
		var all []string
		for _, one := range v {
			all = append(all, fmt.Sprint(one))
		}
		return strings.Join(all, ",")
	case map[string]any:
		return strings.TrimSpace(fmt.Sprint(v["base"], " ", v["filter"], " ", v["scope"]))
	case string:
		if k == file && v != "" {
			return "(a certificate)"
		}
		return v
	}
	return fmt.Sprint(v)
}

// Of fetches the current settings.
func (s *Settings) Of(ctx context.Context, c *Client) (now map[string]any, err error) {
	return now, c.Ask(ctx, http.MethodGet, s.Path, nil, &now)
}

// Change updates the given fields.
func (s *Settings) Change(ctx context.Context, c *Client, fields map[string]any) error {
	return c.Ask(ctx, http.MethodPut, s.Path, fields, nil)
}

// Delete removes the settings, which disables logins through the provider.
func (s *Settings) Delete(ctx context.Context, c *Client) error {
	return c.Ask(ctx, http.MethodDelete, s.Path, nil, nil)
}

// Step is the result of one step of a test login.
type Step struct {
	Name    string `json:"step"`
	OK      bool   `json:"ok"`
	Skipped bool   `json:"skipped"`
	Text    string `json:"text"`
}

// Test runs a test login, optionally with the credentials in who. good is true if no step failed.
func (s *Settings) Test(ctx context.Context, c *Client, who map[string]string) (steps []Step, good bool, err error) {
	var said struct{ Steps []Step }
	var in any
	if who != nil {
		in = who
	}
	err = c.Ask(ctx, http.MethodPost, s.Path+"/test", in, &said)
	return said.Steps, !slices.ContainsFunc(said.Steps, func(one Step) bool { return !one.OK && !one.Skipped }), err
}

// Group maps an LDAP or single sign-on group to roles.
type Group struct {
	ID    int    `json:"uid"`
	Name  string `json:"name"`
	DN    string `json:"dn"`
	Group string `json:"group"`
	Roles []int  `json:"role_uids"`
}

// Groups returns all group mappings.
func (c *Client) Groups(ctx context.Context) (all []Group, err error) {
	err = c.Ask(ctx, http.MethodGet, groupsPath, nil, &all)
	return all, err
}

// FindGroup returns a group mapping by name or ID.
func (c *Client) FindGroup(ctx context.Context, name string) (Group, error) {
	all, err := c.Groups(ctx)
	if err != nil {
		return Group{}, err
	}
	return findByName(all, "group", name, func(g Group) (int, []string) { return g.ID, []string{g.Name} })
}

// GroupTable shows groups with the names of their roles.
func GroupTable(all []Group, roles []Role) *Table {
	t := &Table{Columns: []string{"ID", "NAME", "GROUP", "ROLES"}}
	for _, g := range all {
		t.Rows = append(t.Rows, []string{strconv.Itoa(g.ID), g.Name, g.DN + g.Group, dash(namesOf(roles, g.Roles))})
	}
	return t
}
