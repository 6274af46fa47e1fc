package admin

import (
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/security"
)

// requirepass sets the default user's password, but ACL SETUSER, ACL LOAD, a "user" line and the
// ACL file can change that user too. Redis then still shows the directive's last value. Here,
// CONFIG GET shows the value only while it is valid. The actual password cannot be shown instead,
// because only its hash is stored.
//
// A request for a stale requirepass by name fails. A pattern omits it, so that the client still
// gets the other values, and can pass them back to CONFIG SET without changing the password.

var errStalePassword = errors.New("requirepass no longer reflects how the default user logs in, because ACL " +
	"SETUSER, ACL LOAD, a 'user' line or the ACL file has changed that user. See " +
	"ACL GETUSER default; CONFIG SET requirepass sets its password again")

// omitStalePassword removes a stale requirepass from the result of CONFIG GET. It returns an error
// instead if the client asked for that directive by name.
func omitStalePassword(pairs []config.Pair, patterns []string, users *security.Users) ([]config.Pair, error) {
	i := slices.IndexFunc(pairs, func(p config.Pair) bool { return strings.EqualFold(p.Name, requirePass) })
	if i < 0 || matchesPassword(users.Default().Rules(), pairs[i].Value) {
		return pairs, nil
	}
	if slices.ContainsFunc(patterns, func(p string) bool { return strings.EqualFold(p, requirePass) }) {
		return nil, errStalePassword
	}
	return slices.Delete(pairs, i, i+1), nil
}

// matchesPassword reports whether a user with these rules logs in with password ("" for none).
func matchesPassword(rules *security.Rules, password string) bool {
	if password == "" {
		return rules.Open()
	}
	return !rules.NoPass() && rules.Accepts(password)
}
