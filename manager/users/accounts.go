package users

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/ldap"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/trust"
)

// This file derives a database's Redis ACL users from the cluster's state. They come from cluster
// users whose roles have an ACL there, from users that exist only in that database (d.Clients), and
// from the roles of LDAP users. The Keeper sends the differences to the database's servers, and
// deletes the users that have lost access (d.Gone).

// Account is an ACL user of a database.
type Account struct {
	Name  string
	Rules []string // arguments for ACL SETUSER, starting with "reset"
}

// Accounts returns the users that a database should have. It includes neither the default user nor
// users inherited from an adopted server.
func Accounts(s *state.State, d *state.Database) (all []Account) {
	for _, u := range s.UsersOf(d) {
		var rules, passwords []string
		for _, a := range s.RulesIn(d, u) {
			rules = append(rules, a.Rule)
		}
		for _, l := range u.Logins() {
			if l.Data != "" {
				passwords = append(passwords, l.Data)
			}
		}
		if password, err := ConsolePassword(s, d, u); err == nil {
			passwords = append(passwords, Hash(password))
		}
		all = append(all, account(u.Account(), passwords, rules))
	}
	for _, c := range d.Clients {
		if a := s.ACLs[c.ACL]; a != nil {
			all = append(all, account(c.Name, c.Passwords, []string{a.Rule}))
		}
	}
	// LDAP users log in under their own names, and get the permissions of these per-role accounts.
	for _, id := range ldap.InDatabases(s) {
		var rules []string
		for _, a := range s.RulesIn(d, &state.User{Roles: []int{id}}) {
			rules = append(rules, a.Rule)
		}
		role := account(ldap.AccountOf(id), nil, rules)
		if rules == nil { // Database.Gone does not list roles, so one that lost its grant is disabled
			role.Rules = []string{"reset", "off"}
		}
		all = append(all, role)
	}
	return all
}

// ConsolePassword returns the additional password with which managers log in to a database on a
// user's behalf. It is derived from the cluster's key and never stored. It is valid only for this
// user in this database, and changes with the user's first password and with the cluster's CA.
func ConsolePassword(s *state.State, d *state.Database, u *state.User) (string, error) {
	key, err := trust.Key(&s.Cluster, fmt.Sprintf("console password %d %d %x", d.ID, u.ID, u.Login.StoredKey))
	return hex.EncodeToString(key), err
}

func account(name string, passwords, rules []string) Account {
	all := []string{"reset", "on"}
	for _, p := range passwords {
		all = append(all, "#"+p)
	}
	return Account{Name: name, Rules: append(all, permissions(rules)...)}
}

// setCommand returns the ACL SETUSER command for the account.
func (a Account) setCommand() []any {
	command := []any{"ACL", "SETUSER", a.Name}
	for _, rule := range a.Rules {
		command = append(command, rule)
	}
	return command
}

// text returns the rules as one string, for detecting changes.
func (a Account) text() string { return strings.Join(a.Rules, " ") }

// toDelete returns the names in d.Gone that are not among the current accounts.
func toDelete(d *state.Database, now []Account) []string {
	return slices.DeleteFunc(slices.Clone(d.Gone), func(name string) bool {
		return slices.ContainsFunc(now, func(a Account) bool { return a.Name == name })
	})
}
