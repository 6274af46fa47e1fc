package ldap

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/quorate/quorate/manager/access"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
)

// Cluster is what this package needs of a manager.
type Cluster interface {
	State() *state.State
	// Change edits the state and returns the new one once it is stored. edit may be called
	// repeatedly, and returns no events if there is nothing to change.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
	// Command runs read-only commands on a member of a database, and Operate runs modifying ones.
	// Both stop at the first error and return it.
	Command(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	Operate(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	// Reachable returns the responding members of a database, the preferred one first.
	Reachable(d *state.Database) []*state.Member
}

// Editor changes the LDAP settings and group mappings on behalf of the user By. The caller checks
// that this user may configure LDAP.
type Editor struct {
	Cluster
	By *access.Principal
	// Try requests a dry run, which validates a change without storing it.
	Try bool
}

// change applies edit to the state. If a group maps to an administrator role before or after the
// edit, only an administrator may make it. Otherwise, a user manager could become an administrator
// by pointing the cluster at a directory that they control.
func (e Editor) change(ctx context.Context, edit func(*state.State) (what, text string, err error)) (*state.State, error) {
	var tried *state.State
	s, err := e.Change(ctx, e.By.Name, func(s *state.State) ([]system.Event, error) {
		if s.Format < state.RoleObjects {
			return nil, &state.Problem{Code: "busy", Text: "some machines run a release that does not support roles: upgrade their managers first", Busy: true}
		}
		before, roles := hasAdminMapping(s), InDatabases(s)
		what, text, err := edit(s)
		if err != nil {
			return nil, err
		}
		if (before || hasAdminMapping(s)) && !e.By.MayEverywhere(access.UpdateCluster) {
			return nil, &state.Problem{Code: "unauthorized_action",
				Text: "only administrators can map a group to an administrator role, or change these settings while such a mapping exists"}
		}
		if err := checkNewAccounts(s, roles); err != nil {
			return nil, err
		}
		if tried = s; e.Try || what == "" {
			return nil, nil
		}
		return []system.Event{{Type: what, Text: text}}, nil
	})
	if err == nil && e.Try {
		return tried, nil
	}
	return s, err
}

// checkNewAccounts refuses a change that would replace a database-only user with a role's account.
// before lists the roles that already had accounts.
func checkNewAccounts(s *state.State, before []int) error {
	for _, role := range InDatabases(s) {
		for _, d := range s.Databases {
			if name := AccountOf(role); d.Client(name) != nil && !slices.Contains(before, role) {
				return &state.Problem{Code: "name_already_exists", Text: fmt.Sprintf("LDAP logins need the user name %s, which is taken in database %s: remove that user first", name, d.Wanted.Name), Busy: true}
			}
		}
	}
	return nil
}

// hasAdminMapping reports whether any group is mapped to an administrator role.
func hasAdminMapping(s *state.State) bool {
	return slices.ContainsFunc(Mappings(s), func(m *Mapping) bool { return s.IsAdministrator(&state.User{Roles: m.Roles}) })
}

// Hidden replaces the bind password in responses. Sending it back leaves the password unchanged.
const Hidden = "***"

// Configure merges a JSON object into the settings, and returns the result. Users and groups each
// have two lookup methods, and setting one clears the other.
func (e Editor) Configure(ctx context.Context, body []byte) (*Settings, error) {
	var c *Settings
	_, err := e.change(ctx, func(s *state.State) (string, string, error) {
		was := Of(s)
		if c = Of(s); c == nil {
			c = Default()
		}
		password, sent := c.BindPass, Settings{}
		if err := json.Unmarshal(body, &sent); err != nil {
			return "", "", err
		}
		if sent.UserDNTemplate != "" && sent.UserDNQuery == nil {
			c.UserDNQuery = nil
		} else if sent.UserDNQuery != nil && sent.UserDNTemplate == "" {
			c.UserDNTemplate = ""
		}
		if sent.DNGroupAttr != "" && sent.DNGroupQuery == nil {
			c.DNGroupQuery = nil
		} else if sent.DNGroupQuery != nil && sent.DNGroupAttr == "" {
			c.DNGroupAttr = ""
		}
		if err := json.Unmarshal(body, c); err != nil {
			return "", "", err
		}
		if c.BindPass == Hidden {
			c.BindPass = password
		}
		if problem := c.check(); problem != nil {
			return "", "", problem
		}
		text := describeChanges(was, c)
		if text == "" {
			return "", "", nil
		}
		return events.DirectoryUpdated, text, s.SetOther(settingsField, c)
	})
	return c, err
}

// describeChanges lists the changed settings for the event log, or returns "" if there are none. It
// omits the values of the password and the certificate.
func describeChanges(was, is *Settings) string {
	before, now := fields(was), fields(is)
	var all []string
	for _, name := range slices.Sorted(maps.Keys(now)) {
		switch old, new := string(before[name]), string(now[name]); {
		case old == new:
		case name == "bind_pass" || name == "ca_cert":
			all = append(all, name+" changed")
		case old == "":
			all = append(all, name+" "+new)
		default:
			all = append(all, name+" "+new+", was "+old)
		}
	}
	return strings.Join(all, "; ")
}

// fields returns the settings by JSON field name.
func fields(c *Settings) (all map[string]json.RawMessage) {
	if c == nil {
		return nil
	}
	text, err := json.Marshal(c)
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		panic("ldap: " + err.Error()) // Settings can always be encoded
	}
	return all
}

// Remove deletes the settings, which disables LDAP logins. It keeps the mappings.
func (e Editor) Remove(ctx context.Context) error {
	_, err := e.change(ctx, func(s *state.State) (string, string, error) {
		if Of(s) == nil {
			return "", "", nil
		}
		return events.DirectoryDeleted, "", s.SetOther(settingsField, nil)
	})
	return err
}

// missing returns the error for an unknown mapping.
func missing(id int) error {
	return &state.Problem{Code: "ldap_mapping_not_exist", Text: fmt.Sprintf("mapping %d does not exist", id), Missing: true}
}

// Map merges a JSON object into a mapping, or creates a mapping if id is 0.
func (e Editor) Map(ctx context.Context, id int, body []byte) (*Mapping, error) {
	var m *Mapping
	_, err := e.change(ctx, func(s *state.State) (string, string, error) {
		all, what := Mappings(s), events.MappingCreated
		m = &Mapping{BDBAlerts: []string{}}
		for _, one := range all {
			if id != 0 && one.ID == id {
				what, m = events.MappingUpdated, one
			}
		}
		if id != 0 && m.ID == 0 {
			return "", "", missing(id)
		}
		if m.ID = id; id == 0 {
			m.ID = 1
			if len(all) > 0 {
				m.ID = all[len(all)-1].ID + 1
			}
		}
		own, was := m.ID, roleNames(s, m.Roles)
		if err := json.Unmarshal(body, m); err != nil {
			return "", "", err
		}
		m.ID = own
		if problem := m.check(s); problem != nil {
			return "", "", problem
		}
		return what, fmt.Sprintf("%s, %s: %s, was %s", m.Name, m.DN+m.Group, roleNames(s, m.Roles), was), s.SetOther(mappingField+strconv.Itoa(m.ID), m)
	})
	return m, err
}

// Unmap removes a mapping.
func (e Editor) Unmap(ctx context.Context, id int) error {
	_, err := e.change(ctx, func(s *state.State) (string, string, error) {
		for _, m := range Mappings(s) {
			if m.ID == id {
				return events.MappingDeleted, fmt.Sprintf("%s, %s: %s", m.Name, m.DN+m.Group, roleNames(s, m.Roles)), s.SetOther(mappingField+strconv.Itoa(id), nil)
			}
		}
		return "", "", missing(id)
	})
	return err
}

// roleNames returns the names of roles, for the log.
func roleNames(s *state.State, ids []int) string {
	names := []string{}
	for _, id := range ids {
		if r := s.Roles[id]; r != nil {
			names = append(names, r.Name)
		}
	}
	if len(names) == 0 {
		return "no role"
	}
	return strings.Join(names, ", ")
}
