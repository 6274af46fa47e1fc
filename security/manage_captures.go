package security

import (
	"slices"

	"github.com/quorate/quorate/command"
)

// Users of a managed database lack @admin, but need CHANGES CREATE and CHANGES DROP. Earlier
// releases reject a rule that names these commands, so the permission is written as a channel, like
// LimitedConfigSet. It therefore stays valid during an upgrade and after a rollback.

const capturesChannelPrefix = "quorate:"

// These ACL rules allow CHANGES CREATE and CHANGES DROP. They count only in a selector in
// parentheses, whose restrictions on keys and databases apply.
const (
	CreateCaptures = "&" + capturesChannelPrefix + "changes|create"
	DropCaptures   = "&" + capturesChannelPrefix + "changes|drop"
)

// managesCaptures reports whether a selector with one of these rules covers the command.
func (r *Rules) managesCaptures(spec *command.Spec, args [][]byte, db int) bool {
	name := spec.FullName()
	if name != "changes|create" && name != "changes|drop" {
		return false
	}
	return slices.ContainsFunc(r.others, func(s *selector) bool {
		granted := *s
		granted.allCommands = true
		reason, _ := granted.check(spec, r.set.number(spec), args, db, new(keyUses))
		return reason == Allowed && slices.Contains(s.channels, capturesChannelPrefix+name)
	})
}
