package data

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/manager/users"
)

// The console hides its editing controls from a user who cannot write. Such a user may not run
// ACL DRYRUN, and a trial would add to ACL LOG, so the manager reads the rules that it has set.

// readOnly reports whether the client's user is known to be unable to change any key.
func (c *client) readOnly(known map[string]*commandInfo) bool {
	return slices.ContainsFunc(users.Accounts(c.state, c.database), func(a users.Account) bool {
		return a.Name == c.login.User && !mayWrite(a.Rules, known)
	})
}

// mayWrite reports whether ACL rules, or one of their selectors, may allow a write to some key. In
// doubt, it returns true.
func mayWrite(rules []string, known map[string]*commandInfo) bool {
	commands, keys := false, false
	for _, rule := range rules {
		rule = strings.ToUpper(rule)
		switch mode, _, isPattern := strings.Cut(rule, "~"); {
		case strings.HasPrefix(rule, "("):
			if strings.ContainsAny(rule, `"'`) || mayWrite(strings.Fields(strings.Trim(rule, "()")), known) {
				return true
			}
		case rule == "ALLKEYS", isPattern && mode != "%R":
			keys = true
		case rule == "-@ALL", rule == "-@WRITE":
			commands = false
		case rule == "+@READ", rule == "+@CONNECTION", rule == "+@TRANSACTION", rule == "+@PUBSUB":
		case rule == "ALLCOMMANDS", strings.HasPrefix(rule, "+"):
			info := known[strings.ReplaceAll(rule[1:], "|", " ")]
			commands = commands || info == nil || info.writes
		}
	}
	return commands && keys
}
