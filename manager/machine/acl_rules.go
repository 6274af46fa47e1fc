package machine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/users"
	"github.com/quorate/quorate/security"
)

// This file defines what the clients of a database may do. The default user is part of the
// database's desired state, and an adopted server may have brought other users. All keep their
// permissions on data. None may reconfigure the server, because the manager would undo the change
// or could lose control of the database.

// rulesVersion is the version of users.Withheld. Increment it when the rules change, so that
// existing databases get the new ones.
const rulesVersion = 1

// defaultUser returns the ACL rules of the default user.
func defaultUser(w *state.Wanted) []string {
	rules := []string{"reset", "on"}
	if w.Closed {
		rules[1] = "off"
	}
	if len(w.Passwords) == 0 {
		rules = append(rules, "nopass")
	}
	for _, p := range w.Passwords {
		rules = append(rules, "#"+p)
	}
	rules = append(append(rules, "~*", "&*", "+@all"), users.Withheld...)
	for _, command := range users.Shown {
		rules = append(rules, users.GrantOf(command))
	}
	rules = append(rules, users.CaptureSelector("+@all", "~*")...)
	return append(rules, security.LimitedConfigSet)
}

// account is one user in the reply to ACL LIST.
type account struct {
	name      string
	rules     []string // Without the selectors.
	selectors []string // Without their parentheses.
}

// parseAccounts parses the reply to ACL LIST in text form, such as "[user default on ~* +@all user
// app on (~x +get)]". Names and patterns contain no spaces, and no rule is the word "user".
// Selectors come last, and a pattern in one may end with a parenthesis.
func parseAccounts(text string) (all []*account) {
	words := strings.Fields(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"))
	for len(words) > 1 && words[0] == "user" {
		a := &account{name: words[1]}
		words = words[2:]
		end := slices.Index(words, "user")
		if end < 0 {
			end = len(words)
		}
		first := slices.IndexFunc(words[:end], func(word string) bool { return word[0] == '(' })
		if first < 0 {
			first = end
		}
		a.rules = words[:first]
		if rest := strings.Join(words[first:end], " "); rest != "" {
			a.selectors = strings.Split(strings.TrimSuffix(strings.TrimPrefix(rest, "("), ")"), ") (")
		}
		all, words = append(all, a), words[end:]
	}
	return all
}

// limited returns the command that revokes the withheld permissions from a user. may reports which
// commands of users.Shown the user can run now. The user keeps these and gains none.
func (a *account) limited(may func(command []string) bool) []any {
	set := []any{"ACL", "SETUSER", a.name}
	for _, rule := range users.Withheld {
		set = append(set, rule)
	}
	for _, command := range users.Shown {
		if may(command) { // They have no keys, so it does not matter which selector allows them.
			set = append(set, users.GrantOf(command))
		}
	}
	if len(a.selectors) > 0 {
		set = append(set, "clearselectors")
	}
	for _, s := range a.selectors {
		set = append(set, "("+strings.Join(append([]string{s}, users.Withheld...), " ")+")")
	}
	return set
}

// Default returns the ACL rules of the default user.
func (u *databaseUsers) Default(w *state.Wanted) []string { return defaultUser(w) }

// Limited reports whether a database's users have the current rules.
func (u *databaseUsers) Limited(d *state.Database) bool { return d.Rights >= rulesVersion }

// Limit applies the current rules to a database's users if they have older ones.
func (u *databaseUsers) Limit(ctx context.Context, s *state.State, d *state.Database, at *state.Member) error {
	if d.ID == state.System || d.Rights >= rulesVersion {
		return nil
	}
	replies, err := u.peers.Command(ctx, s, d, at, 0, [][]any{{"ACL", "LIST"}})
	if err != nil {
		return err
	}
	var others []string
	for _, a := range parseAccounts(replies[0]) {
		if a.name == "default" {
			continue
		}
		var ask [][]any
		for _, command := range users.Shown {
			one := []any{"ACL", "DRYRUN", a.name}
			for _, word := range command {
				one = append(one, word)
			}
			ask = append(ask, one)
		}
		may, err := u.peers.Command(ctx, s, d, at, 0, ask)
		if err != nil {
			return err
		}
		set := a.limited(func(command []string) bool {
			return may[slices.IndexFunc(users.Shown, func(one []string) bool { return slices.Equal(one, command) })] == "OK"
		})
		if _, err := u.peers.operate(ctx, s, d, at, set); err != nil {
			return err
		}
		others = append(others, a.name)
	}
	user := []any{"ACL", "SETUSER", "default"}
	for _, rule := range defaultUser(&d.Wanted) {
		user = append(user, rule)
	}
	if _, err := u.peers.operate(ctx, s, d, at, user); err != nil {
		return err
	}
	text := "database users can no longer reconfigure the server"
	if len(others) > 0 {
		text += fmt.Sprintf(". There are %d users besides default: %.500s", len(others), strings.Join(others, ", "))
	}
	_, err = u.Change(ctx, "", func(s *state.State) ([]system.Event, error) {
		then := s.Databases[d.ID]
		if then == nil || then.Rights >= rulesVersion {
			return nil, nil
		}
		then.Rights = rulesVersion
		return []system.Event{{Type: events.UsersLimited, Database: d.ID, Text: text}}, nil
	})
	return err
}
