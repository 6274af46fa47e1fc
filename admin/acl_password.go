package admin

import (
	"errors"
	"slices"
	"strings"

	"github.com/quorate/quorate/config"
	"github.com/quorate/quorate/security"
)

// requirepass is the password of the default user, whom ACL SETUSER, ACL LOAD, a line "user" and the ACL file change too. Redis goes on
// to show what the directive was last set to. Here CONFIG GET shows that only as long as it is so. The password itself can't be
// shown then, as users have hashes. Who asks for the name gets an error; a pattern, for which one value isn't worth the
// others, leaves it out, and who sets back all that a pattern has shown keeps the password.

var errPasswordElsewhere = errors.New("requirepass no longer reflects how the default user logs in, because ACL " +
	"SETUSER, ACL LOAD, a 'user' line or the ACL file has changed that user. See " +
	"ACL GETUSER default; CONFIG SET requirepass sets its password again")

// truePassword returns the pairs of a CONFIG GET without requirepass if that isn't true.
func truePassword(pairs []config.Pair, patterns []string, users *security.Users) ([]config.Pair, error) {
	i := slices.IndexFunc(pairs, func(p config.Pair) bool { return strings.EqualFold(p.Name, requirePass) })
	if i < 0 || opens(users.Default().Rules(), pairs[i].Value) {
		return pairs, nil
	}
	if slices.ContainsFunc(patterns, func(p string) bool { return strings.EqualFold(p, requirePass) }) {
		return nil, errPasswordElsewhere
	}
	return slices.Delete(pairs, i, i+1), nil
}

// opens reports whether a password, "" for none, is what the default user logs in with.
func opens(rules *security.Rules, password string) bool {
	if password == "" {
		return rules.Open()
	}
	return !rules.NoPass() && rules.Accepts(password)
}
