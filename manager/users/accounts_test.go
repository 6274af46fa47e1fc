package users

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/state"
)

// rulesOf returns what a database is told about an account, or "" if it is told nothing.
func rulesOf(s *state.State, database int, name string) string {
	for _, a := range Accounts(s, s.Databases[database]) {
		if a.Name == name {
			return a.text()
		}
	}
	return ""
}

func TestRoleForAllDatabases(t *testing.T) {
	s := cluster()
	s.Cluster.User("ann").Roles = []int{5}
	s.Roles[5].AllDatabases = state.FullAccess
	s.Databases[2] = &state.Database{ID: 2, Status: state.Active}
	s.Databases[state.System] = &state.Database{Status: state.Active}
	if rules := rulesOf(s, 2, "ann"); !strings.Contains(rules, "+@all") {
		t.Errorf("in a later database: %q", rules)
	}
	if rules := rulesOf(s, 1, "ann"); strings.Contains(rules, "+@all") || !strings.Contains(rules, "+@read") {
		t.Errorf("where the database grants Read Only: %q", rules)
	}
	if rules := rulesOf(s, state.System, "ann"); rules != "" {
		t.Errorf("in the system database: %q", rules)
	}
	then := s.Clone()
	then.Roles[5].AllDatabases = 0
	if then.Settle(s); !slices.Contains(then.Databases[2].Gone, "ann") {
		t.Error("revoking the grant does not remove the user")
	}
	if s.Format = state.Witnesses; s.CheckRole(s.Roles[5]) == nil {
		t.Error("the role is accepted although earlier managers would drop its ACL")
	}
}

// TestRevokedDirectoryRole checks that LDAP users lose their access together with their role.
func TestRevokedDirectoryRole(t *testing.T) {
	s := cluster()
	if err := errors.Join(s.SetOther("ldap", ldap.Settings{DataPlane: true}), s.SetOther("ldap_mapping:1", ldap.Mapping{ID: 1, DN: "cn=a", Roles: []int{5}})); err != nil {
		t.Fatal(err)
	}
	if rules := rulesOf(s, 1, ldap.AccountOf(5)); !strings.HasPrefix(rules, "reset on +@read") {
		t.Errorf("with a grant: %q", rules)
	}
	s.Databases[1].Wanted.Grants = nil
	if rules := rulesOf(s, 1, ldap.AccountOf(5)); rules != "reset off" {
		t.Errorf("without a grant, the database is told %q", rules)
	}
}

func TestConsolePasswordsDiffer(t *testing.T) {
	s, seen := cluster(), map[string]bool{}
	d, u := s.Databases[1], s.Cluster.User("ann")
	for i, change := range []func(){func() {}, func() { d.ID++ }, func() { u.ID++ }, func() { u.Login.StoredKey = []byte{1} }, func() { s.Cluster.Authority.Key = "new" }} {
		change()
		password, err := ConsolePassword(s, d, u)
		if err != nil || seen[password] {
			t.Errorf("change %d keeps the password: %v", i, err)
		}
		seen[password] = true
	}
}
