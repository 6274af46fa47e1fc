// Package ldap authenticates LDAP users for the manager and its databases, and maps their directory
// groups to the cluster's roles.
//
// An [Editor] changes the [Settings] and each [Mapping]. [People] checks logins to the manager.
// Databases query the directory themselves, so that clients can log in while no manager runs; a
// [Teller] sends them the configuration.
//
// The settings and mappings are separate objects in the cluster's state. Managers of earlier
// releases preserve but ignore them, so LDAP users cannot log in there until those managers are
// upgraded.
package ldap

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/quorate/quorate/directory"
	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// Settings configures the connection to the directory and the lookup of users and groups, with the
// field names of Redis Enterprise's API.
type Settings struct {
	URIs           []string `json:"uris"`
	StartTLS       bool     `json:"starttls"`
	CACert         string   `json:"ca_cert"`
	BindDN         string   `json:"bind_dn"`
	BindPass       string   `json:"bind_pass"`
	UserDNTemplate string   `json:"user_dn_template"`
	UserDNQuery    *Query   `json:"user_dn_query"`
	DNGroupAttr    string   `json:"dn_group_attr"`
	DNGroupQuery   *Query   `json:"dn_group_query"`
	ControlPlane   bool     `json:"control_plane"` // enables logins to the managers
	DataPlane      bool     `json:"data_plane"`    // enables logins to databases
	CacheTTL       int      `json:"cache_ttl"`     // seconds
	Timeout        int      `json:"directory_timeout_s"`
}

// Query is an LDAP search.
type Query struct {
	Base   string `json:"base"`
	Filter string `json:"filter"`
	Scope  string `json:"scope"`
}

// Mapping assigns roles to the members of a group.
type Mapping struct {
	ID    int    `json:"uid"`
	Name  string `json:"name"`
	DN    string `json:"dn"`              // of the group
	Group string `json:"group,omitempty"` // instead of DN: the name of a single sign-on group
	Roles []int  `json:"role_uids"`
	// The email fields are stored for compatibility with API clients.
	Email         string   `json:"email"`
	EmailAlerts   bool     `json:"email_alerts"`
	ClusterAlerts bool     `json:"cluster_email_alerts"`
	BDBAlerts     []string `json:"bdbs_email_alerts"`
}

// Names of the objects in the state.
const (
	settingsField = "ldap"
	mappingField  = "ldap_mapping:"
)

// Of returns the settings of a cluster, nil if there are none.
func Of(s *state.State) *Settings {
	c := &Settings{}
	if !s.Other(settingsField, c) {
		return nil
	}
	return c
}

// Mappings returns the cluster's mappings, sorted by ID.
func Mappings(s *state.State) (all []*Mapping) {
	for name, text := range s.Others {
		m := &Mapping{}
		if strings.HasPrefix(name, mappingField) && json.Unmarshal(text, m) == nil {
			all = append(all, m)
		}
	}
	slices.SortFunc(all, func(a, b *Mapping) int { return a.ID - b.ID })
	return all
}

// Default returns the settings into which the first request is merged.
func Default() *Settings {
	return &Settings{URIs: []string{}, ControlPlane: true, DataPlane: true, CacheTTL: 300, Timeout: 5}
}

func (q *Query) search() directory.Search {
	if q == nil {
		return directory.Search{}
	}
	return directory.Search(*q)
}

// config converts the settings for package directory.
func (c *Settings) config() (directory.Config, error) {
	d := directory.Config{Servers: c.URIs, StartTLS: c.StartTLS, BindDN: c.BindDN, BindPassword: c.BindPass,
		UserDN: c.UserDNTemplate, UserSearch: c.UserDNQuery.search(), GroupAttribute: c.DNGroupAttr, GroupSearch: c.DNGroupQuery.search(),
		Timeout: time.Duration(c.Timeout) * time.Second, CacheFor: time.Duration(c.CacheTTL) * time.Second}
	if c.CACert == "" {
		return d, nil
	}
	cas := x509.NewCertPool()
	if !cas.AppendCertsFromPEM([]byte(c.CACert)) {
		return d, fmt.Errorf("ca_cert contains no PEM certificate")
	}
	d.TLS = &tls.Config{RootCAs: cas, MinVersion: tls.VersionTLS12}
	return d, nil
}

// check validates the settings.
func (c *Settings) check() *state.Problem {
	switch {
	case c.UserDNTemplate != "" && c.UserDNQuery != nil, c.DNGroupAttr != "" && c.DNGroupQuery != nil:
		return state.Invalid("illegal_fields_combination", "user_dn_template and user_dn_query are mutually exclusive, as are dn_group_attr and dn_group_query")
	case c.DNGroupAttr == "" && c.DNGroupQuery == nil:
		return state.Invalid("illegal_fields_combination", "dn_group_attr or dn_group_query is required to find a user's groups")
	case c.Timeout < 5 || c.Timeout > 60:
		return state.Invalid("illegal_fields_combination", "directory_timeout_s must be between 5 and 60")
	case c.CacheTTL < 0 || c.CacheTTL > 24*3600:
		return state.Invalid("illegal_fields_combination", "cache_ttl must be between 0 and 86400 seconds")
	}
	d, err := c.config()
	if err == nil {
		err = d.Check()
	}
	if err != nil {
		return state.Invalid("illegal_fields_combination", "%v", err)
	}
	return nil
}

// maxGroup is the maximum length in bytes of a single sign-on group's name.
const maxGroup = 256

// check validates the mapping.
func (m *Mapping) check(s *state.State) *state.Problem {
	if m.Name == "" || m.DN+m.Group == "" || len(m.Roles) == 0 {
		return state.Invalid("missing_field", "name, dn and role_uids are required; for single sign-on, use group instead of dn")
	}
	if m.DN != "" && m.Group != "" {
		return state.Invalid("illegal_fields_combination", "dn (LDAP) and group (single sign-on) are mutually exclusive: create a mapping for each")
	}
	if problem := state.CheckName(m.Name); problem != nil {
		return state.Invalid("invalid_name_param", "%s", problem.Text)
	}
	if len(m.Group) > maxGroup || strings.ContainsFunc(m.Group, unicode.IsControl) {
		return state.Invalid("invalid_param", "group: %.80q is not a valid group name", m.Group)
	}
	if m.Group == "" && (len(m.DN) > 4096 || !directory.IsDN(m.DN)) {
		return state.Invalid("invalid_dn_param", "%.200q is not a valid group DN, such as cn=admins,ou=groups,dc=example", m.DN)
	}
	for i, id := range m.Roles {
		if s.Roles[id] == nil || slices.Contains(m.Roles[:i], id) {
			return state.Invalid("invalid_role_uids_param", "role_uids: role %d does not exist or is listed twice", id)
		}
	}
	for _, other := range Mappings(s) {
		if other.ID != m.ID && other.Name == m.Name {
			return &state.Problem{Code: "name_already_exists", Text: "mapping " + strconv.Itoa(other.ID) + " already has this name", Busy: true}
		}
	}
	return nil
}

// matches reports whether the mapping applies to a group that the source by has reported. A plain
// name matches only for single sign-on, whereas a DN matches for any source.
func (m *Mapping) matches(by access.Source, group string) bool {
	if m.Group != "" {
		return by == access.SSO && m.Group == group
	}
	return directory.SameGroup(group, m.DN)
}

// Key returns a short hash of the mapping's group. Unlike an ID, it is never reused for another
// group.
func (m *Mapping) Key() string {
	sum := sha256.Sum256([]byte(m.DN + "\n" + m.Group))
	return base64.RawURLEncoding.EncodeToString(sum[:12])
}

// Keys returns the keys of the mappings that match a user's groups.
func Keys(s *state.State, by access.Source, groups []string) (keys []string) {
	for _, m := range Mappings(s) {
		if key := m.Key(); !slices.Contains(keys, key) && slices.ContainsFunc(groups, func(g string) bool { return m.matches(by, g) }) {
			keys = append(keys, key)
		}
	}
	return keys
}

// RolesByKey returns the IDs of the roles that the mappings with these keys grant.
func RolesByKey(s *state.State, keys []string) (roles []int) {
	for _, m := range Mappings(s) {
		if !slices.Contains(keys, m.Key()) {
			continue
		}
		for _, id := range m.Roles {
			if s.Roles[id] != nil && !slices.Contains(roles, id) {
				roles = append(roles, id)
			}
		}
	}
	return roles
}

// RolesOf returns the IDs of the roles to which groups are mapped.
func RolesOf(s *state.State, by access.Source, groups []string) (roles []int) {
	return RolesByKey(s, Keys(s, by, groups))
}

// Vouched returns a digest of the LDAP settings, by which sessions detect a change, or "" if LDAP
// logins to the managers are disabled.
func Vouched(s *state.State) string {
	if c := Of(s); c == nil || !c.ControlPlane {
		return ""
	}
	return trust.Digest(string(s.Others[settingsField]))
}
