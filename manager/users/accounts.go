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

// Account is a user as a database has him.
type Account struct {
	Name  string
	Rules []string // all of them: nothing that he had before counts
}

// Accounts returns the users that a database is to know besides default, and those that an adopted server has brought.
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
	for _, id := range ldap.InDatabases(s) { // for the people of a directory, each under his own name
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

// set returns the command that has a server know an account.
func (a Account) set() []any {
	command := []any{"ACL", "SETUSER", a.Name}
	for _, rule := range a.Rules {
		command = append(command, rule)
	}
	return command
}

// text identifies what a server was told of an account.
func (a Account) text() string { return strings.Join(a.Rules, " ") }

// gone returns the users that a database has to forget. A name that it needs again isn't among them.
func gone(d *state.Database, now []Account) []string {
	return slices.DeleteFunc(slices.Clone(d.Gone), func(name string) bool {
		return slices.ContainsFunc(now, func(a Account) bool { return a.Name == name })
	})
}
