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
	// Change edits the state, and returns the new one when it is stored. edit may be called again, and returns no events if there is nothing to change.
	Change(ctx context.Context, who string, edit func(*state.State) ([]system.Event, error)) (*state.State, error)
	// Command has a member of a database run commands that change nothing, and Operate others. They stop at the first error, and return it.
	Command(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	Operate(ctx context.Context, s *state.State, d *state.Database, at *state.Member, commands ...[]any) ([]string, error)
	// Reachable returns the members of a database that answer, the best to ask first.
	Reachable(d *state.Database) []*state.Member
}

// Editor changes settings and mappings, for somebody who has the right to.
type Editor struct {
	Cluster
	By *access.Principal
	// Try: it only says whether that would work.
	Try bool
}

// change edits the state. Who manages users, and isn't an administrator, could make himself one by a directory of his own: so he may change
// nothing as long as a group stands for administrators, before the change or behind it.
func (e Editor) change(ctx context.Context, edit func(*state.State) (what, text string, err error)) (*state.State, error) {
	var tried *state.State
	s, err := e.Change(ctx, e.By.Name, func(s *state.State) ([]system.Event, error) {
		if s.Format < state.RoleObjects {
			return nil, &state.Problem{Code: "busy", Text: "some machines run a release that does not support roles: upgrade their managers first", Busy: true}
		}
		before := administrated(s)
		what, text, err := edit(s)
		if err != nil {
			return nil, err
		}
		if (before || administrated(s)) && !e.By.MayEverywhere(access.UpdateCluster) {
			return nil, &state.Problem{Code: "unauthorized_action",
				Text: "only administrators can map a group to an administrator role, or change these settings while such a mapping exists"}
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

// administrated reports whether a group stands for administrators.
func administrated(s *state.State) bool {
	return slices.ContainsFunc(Mappings(s), func(m *Mapping) bool { return s.IsAdministrator(&state.User{Roles: m.Roles}) })
}

// Hidden is what the password of the service account is shown as. Who sends that back leaves it as it is.
const Hidden = "***"

// Configure changes the fields that a JSON object has, and returns all. A way to find users or groups takes the place of the other one.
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
		text := described(was, c)
		if text == "" {
			return "", "", nil
		}
		return events.DirectoryUpdated, text, s.SetOther(settingsField, c)
	})
	return c, err
}

// described says what is different in settings, "" if nothing is. Secrets and certificates aren't shown.
func described(was, is *Settings) string {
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

// fields returns settings as their JSON has them.
func fields(c *Settings) (all map[string]json.RawMessage) {
	if c == nil {
		return nil
	}
	text, err := json.Marshal(c)
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		panic("ldap: " + err.Error()) // these fields can always be written
	}
	return all
}

// Remove has nobody of the directory log in any more. Mappings stay.
func (e Editor) Remove(ctx context.Context) error {
	_, err := e.change(ctx, func(s *state.State) (string, string, error) {
		if Of(s) == nil {
			return "", "", nil
		}
		return events.DirectoryDeleted, "", s.SetOther(settingsField, nil)
	})
	return err
}

// missing says that there is no such mapping.
func missing(id int) error {
	return &state.Problem{Code: "ldap_mapping_not_exist", Text: fmt.Sprintf("mapping %d does not exist", id), Missing: true}
}

// Map changes a mapping, or with the number 0 adds one, by the fields that a JSON object has.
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
