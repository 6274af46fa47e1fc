package data

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/glob"
	"github.com/quorate/quorate/manager/state"
	"github.com/quorate/quorate/manager/users"
)

// The web console's key browser lists keys with SCAN, and then asks the database for details of
// each, as the logged-in user.
//
// SCAN returns keys regardless of the caller's ACL. Asking about each would record a denial per key,
// and push real failed logins out of ACL LOG. So keys that the ACL cannot allow are skipped. This is
// not access control: the database still checks every command.

// keyFilter is a list of glob patterns that covers at least the keys that a user may read.
type keyFilter []string

// readableKeys returns the filter for a database user. It allows everything if the user is not
// defined by the manager.
func readableKeys(s *state.State, d *state.Database, user string) keyFilter {
	for _, a := range users.Accounts(s, d) {
		if a.Name == user {
			return newKeyFilter(a.Rules)
		}
	}
	return keyFilter{"*"}
}

// newKeyFilter collects the key patterns of ACL rules, including those of selectors.
func newKeyFilter(rules []string) (f keyFilter) {
	for _, rule := range rules {
		if selector, found := strings.CutPrefix(rule, "("); found {
			if strings.ContainsAny(selector, `"'`) { // the server unquotes the words of a selector
				return keyFilter{"*"}
			}
			f = append(f, newKeyFilter(strings.Fields(strings.TrimSuffix(selector, ")")))...)
			continue
		}
		switch mode, pattern, found := strings.Cut(rule, "~"); {
		case strings.EqualFold(rule, "allkeys"):
			f = append(f, "*")
		case found && (mode == "" || mode[0] == '%' && strings.ContainsAny(mode, "Rr")):
			f = append(f, pattern)
		}
	}
	return f
}

func (f keyFilter) allows(key string) bool {
	return slices.ContainsFunc(f, func(pattern string) bool {
		return pattern == "*" || glob.Match([]byte(pattern), []byte(key), false)
	})
}
