package machine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/adopt"
	"github.com/quorate/quorate/manager/events"
	"github.com/quorate/quorate/manager/requests"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/system"
	"github.com/quorate/quorate/manager/users"
)

// databaseUsers manages the ACL users that exist only in a database's own settings, because they
// came with an adopted server. Every request therefore queries the database. Package users handles
// the users that derive from the cluster state.
//
// It also applies the rules in acl_rules.go on behalf of package control.
type databaseUsers struct {
	*core
	peers *peers
}

// Account is a database user that came with an adopted server.
type Account struct {
	Name string
	// Off means that the user is disabled. Open means that any password is accepted.
	Off, Open bool
	Rules     string // The permissions, in the syntax of ACL SETUSER.
}

// accountStates are the ACL rules that concern connecting instead of permissions.
var accountStates = []string{"on", "off", "nopass", "sanitize-payload", "skip-sanitize-payload"}

// read returns the adopted users of a database, and a member that can change them.
func (u *databaseUsers) read(ctx context.Context, id int) (s *state.State, d *state.Database, at *state.Member, all []*account, err error) {
	s = u.State()
	if d, err = requests.FindActive(s, id); err != nil {
		return nil, nil, nil, nil, err
	}
	for _, at = range d.AskedFirst() {
		if !u.peers.Up(at.Machine) {
			continue
		}
		replies, failed := u.peers.Command(ctx, s, d, at, 0, [][]any{{"ACL", "LIST"}})
		if err = failed; err == nil {
			ours := users.Accounts(s, d)
			all = slices.DeleteFunc(parseAccounts(replies[0]), func(a *account) bool {
				return a.name == "default" || a.name == adopt.User || slices.Contains(d.Gone, a.name) || slices.ContainsFunc(ours, func(one users.Account) bool { return one.Name == a.name })
			})
			return s, d, at, all, nil
		}
	}
	return nil, nil, nil, nil, &state.Problem{Code: "db_unavailable", Text: fmt.Sprintf("cannot read the users of %s because it is not responding: %v", d.Wanted.Name, err), Busy: true}
}

// List implements [Accounts.List].
func (u *databaseUsers) List(ctx context.Context, id int) ([]Account, error) {
	_, _, _, all, err := u.read(ctx, id)
	var shown []Account
	for _, a := range all {
		may := slices.DeleteFunc(slices.Clone(a.rules), func(rule string) bool { return rule[0] == '#' || slices.Contains(accountStates, rule) })
		for _, s := range a.selectors {
			may = append(may, "("+s+")")
		}
		shown = append(shown, Account{Name: a.name, Off: !slices.Contains(a.rules, "on"), Open: slices.Contains(a.rules, "nopass"), Rules: strings.Join(may, " ")})
	}
	return shown, err
}

// SetPassword implements [Accounts.SetPassword].
func (u *databaseUsers) SetPassword(ctx context.Context, who string, id int, name, password string) error {
	if password == "" {
		return state.Invalid("missing_password", "password is required")
	}
	return u.edit(ctx, who, id, name, events.AccountPassword, "ACL", "SETUSER", name, "resetpass", "#"+HashPassword(password))
}

// Remove implements [Accounts.Remove].
func (u *databaseUsers) Remove(ctx context.Context, who string, id int, name string) error {
	return u.edit(ctx, who, id, name, events.AccountRemoved, "ACL", "DELUSER", name)
}

func (u *databaseUsers) edit(ctx context.Context, who string, id int, name, what string, command ...any) error {
	s, d, at, all, err := u.read(ctx, id)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(all, func(a *account) bool { return a.name == name }) {
		return &state.Problem{Code: "user_not_exist", Text: fmt.Sprintf("%s has no user %.80q (the password of the default user is a database setting)", d.Wanted.Name, name), Missing: true}
	}
	if _, err := u.peers.operate(ctx, s, d, at, command); err != nil {
		return &state.Problem{Code: "db_unavailable", Text: fmt.Sprintf("%s rejected the change: %v", d.Wanted.Name, err), Busy: true}
	}
	_, err = u.Change(ctx, who, func(*state.State) ([]system.Event, error) {
		return []system.Event{{Type: what, Database: id, Text: name}}, nil
	})
	return err
}
