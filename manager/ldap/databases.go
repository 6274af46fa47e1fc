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

// Databases ask the directory themselves, so that clients can log in while no manager runs. They are told where it is, and which of their users
// of ACL stands for which group: there is one for each role (AccountOf), which package users gives the role's rules.
//
// The directives are the same on all members, as these agree on them. The leading manager sends them when the settings or mappings have changed, and
// once when it begins to lead.

// AccountOf returns the name of the user of a database that stands for a role. He has no password.
func AccountOf(role int) string { return "role:" + strconv.Itoa(role) }

// inDirectory returns the mappings of groups that a directory has: databases know no others.
func inDirectory(s *state.State) []*Mapping {
	return slices.DeleteFunc(Mappings(s), func(m *Mapping) bool { return m.DN == "" })
}

// InDatabases returns the roles that groups stand for, if people of the directory can log in to databases.
func InDatabases(s *state.State) (roles []int) {
	if c := Of(s); c == nil || !c.DataPlane {
		return nil
	}
	for _, m := range inDirectory(s) {
		for _, id := range m.Roles {
			if s.Roles[id] != nil && !slices.Contains(roles, id) {
				roles = append(roles, id)
			}
		}
	}
	return roles
}

// directives returns what a database is to have, as pairs of a name and a value. The first is empty if people can't log in there.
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
	for _, m := range inDirectory(s) {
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

// Teller has databases know the directory. Safe for concurrent use.
type Teller struct {
	Cluster

	mu   sync.Mutex
	told map[int]string // what each database was told, by its number
}

// Task is what the leading manager does.
func (t *Teller) Task() control.Task {
	return control.Task{Name: "apply the LDAP settings to a database", Of: (*state.State).DatabaseIDs, Due: t.Due, Step: t.Step}
}

// text identifies what a database is to know, and who says so.
func text(s *state.State) string { return fmt.Sprintf("%d %q", s.Term, directives(s)) }

// Due reports whether a database may not know the directory yet.
func (t *Teller) Due(s *state.State, id int) bool {
	d := s.Databases[id]
	if d == nil || !slices.Contains([]state.Status{state.Active, state.Changing, state.Recovering}, d.Status) {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.told[id] != text(s)
}

// answersIn is how long a database may take.
const answersIn = 10 * time.Second

// Step tells a database.
func (t *Teller) Step(ctx context.Context, s *state.State, id int) error {
	ctx, cancel := context.WithTimeout(ctx, answersIn)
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
	if t.told == nil {
		t.told = map[int]string{}
	}
	t.told[id] = text(s)
	return nil
}
