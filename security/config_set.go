package security

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/command"
)

// Redis's ACL syntax cannot limit CONFIG SET to some directives, but applications of a managed
// database need two of them. The permission is written as a selector that grants no command in Redis
// or in earlier releases. So it is valid in a cluster of mixed releases and in a backup, and it
// changes atomically with the user's other rules. The alternative, +config|set plus a directive that
// restricts it, would grant everything on a node that lacks the directive.

const limitedConfigChannel = "quorate:config-set"

// LimitedConfigSet is the ACL rule that allows CONFIG SET for the directives in limitedDirectives.
const LimitedConfigSet = "(&" + limitedConfigChannel + ")"

var limitedDirectives = []string{"notify-keyspace-events", "slowlog-log-slower-than"}

// allowsLimitedConfig reports whether LimitedConfigSet is among the rules and covers the command.
func (r *Rules) allowsLimitedConfig(spec *command.Spec, args [][]byte) bool {
	if spec.FullName() != "config|set" || len(args) < 4 {
		return false
	}
	for i := 2; i < len(args); i += 2 {
		if !slices.Contains(limitedDirectives, strings.ToLower(string(args[i]))) {
			return false
		}
	}
	return slices.ContainsFunc(r.others, func(s *selector) bool {
		return slices.Contains(s.channels, limitedConfigChannel)
	})
}
