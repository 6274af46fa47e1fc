package ldap

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/manager/control"
	"github.com/quorate/quorate/manager/state"
)

// Databases query the LDAP directory themselves, so that clients can log in while no manager runs.
// The manager sends them the connection settings, and a mapping from groups to ACL users. Each role
// has one such user (AccountOf), to which package users gives the role's ACL rules.
//
// The members of a database replicate these directives, so setting them on one is enough. The
// leading manager sends them when the settings or mappings change, and once when it becomes the
// leader.

// AccountOf returns the name of the database user that represents a role. That user has no
// password.
func AccountOf(role int) string { return "role:" + strconv.Itoa(role) }

// ldapMappings returns the mappings of LDAP groups. Databases do not use those for single sign-on.
func ldapMappings(s *state.State) []*Mapping {
	return slices.DeleteFunc(Mappings(s), func(m *Mapping) bool { return m.DN == "" })
}

// InDatabases returns the roles to which LDAP groups are mapped, or nil if LDAP is disabled for
// databases.
func InDatabases(s *state.State) (roles []int) {
	if c := Of(s); c == nil || !c.DataPlane {
		return nil
	}
	for _, m := range ldapMappings(s) {
		for _, id := range m.Roles {
			if s.Roles[id] != nil && !slices.Contains(roles, id) {
				roles = append(roles, id)
			}
		}
	}
	return roles
}

// directives returns a database's LDAP configuration as alternating names and values. The first
// value is empty if LDAP is disabled for databases.
func directives(s *state.State) []string {
	c := Of(s)
	if c == nil || !c.DataPlane {
		return []string{"quorate-ldap-servers", ""}
	}
	words := func(all ...string) string {
		for i, w := range all {
			all[i] = config.Quote(w)
		}
		return strings.Join(all, " ")
	}
	search := func(q *Query) string {
		switch {
		case q == nil:
			return ""
		case q.Scope == "":
			return words(q.Base, q.Filter)
		}
		return words(q.Base, q.Filter, q.Scope)
	}
	var groups []string
	for _, m := range ldapMappings(s) {
		for _, id := range m.Roles {
			groups = append(groups, m.DN, AccountOf(id))
		}
	}
	tls := "no"
	if c.StartTLS {
		tls = "yes"
	}
	return []string{"quorate-ldap-servers", words(slices.Clone(c.URIs)...), "quorate-ldap-starttls", tls, "quorate-ldap-ca-cert", c.CACert,
		"quorate-ldap-bind-dn", c.BindDN, config.LDAPBindPassword, c.BindPass,
		"quorate-ldap-user-dn", c.UserDNTemplate, "quorate-ldap-user-search", search(c.UserDNQuery),
		"quorate-ldap-group-attribute", c.DNGroupAttr, "quorate-ldap-group-search", search(c.DNGroupQuery), "quorate-ldap-groups", words(groups...),
		"quorate-ldap-timeout", strconv.Itoa(c.Timeout), "quorate-ldap-cache-ttl", strconv.Itoa(c.CacheTTL)}
}

// Teller sends the LDAP configuration to the databases. Safe for concurrent use.
type Teller struct {
	Cluster

	mu      sync.Mutex
	applied map[int]string // the last fingerprint applied, by database ID
}

// Task returns the leading manager's task that keeps the configuration up to date.
func (t *Teller) Task() control.Task {
	return control.Task{Name: "apply the LDAP settings to a database", Of: (*state.State).DatabaseIDs, Due: t.Due, Step: t.Step}
}

// fingerprint identifies the configuration. It includes the term, so that a new leader sends it
// again.
func fingerprint(s *state.State) string { return fmt.Sprintf("%d %q", s.Term, directives(s)) }

// Due reports whether a database's LDAP configuration may be outdated.
func (t *Teller) Due(s *state.State, id int) bool {
	d := s.Databases[id]
	if d == nil || !slices.Contains([]state.Status{state.Active, state.Changing, state.Recovering}, d.Status) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.applied[id] != fingerprint(s)
}

// commandTimeout is the timeout for configuring one database.
const commandTimeout = 10 * time.Second

// Step sends the current LDAP configuration to a database.
func (t *Teller) Step(ctx context.Context, s *state.State, id int) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	d := s.Databases[id]
	members := t.Reachable(d)
	if len(members) == 0 {
		return errors.New("none of its machines is responding")
	}
	all := directives(s)
	command := []any{"CONFIG", "SET"}
	for _, word := range all {
		command = append(command, word)
	}
	has, err := t.Command(ctx, s, d, members[0], []any{"CONFIG", "GET", all[0]})
	if err != nil {
		return err
	}
	knows, on := strings.Contains(has[0], all[0]), strings.Contains(has[0], "ldap://") || strings.Contains(has[0], "ldaps://")
	switch {
	case all[1] == "" && !on:
	case !knows:
		return errors.New("its release does not support LDAP: upgrade the database")
	default:
		if _, err := t.Operate(ctx, s, d, members[0], command); err != nil {
			return err
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.applied == nil {
		t.applied = map[int]string{}
	}
	t.applied[id] = fingerprint(s)
	return nil
}
