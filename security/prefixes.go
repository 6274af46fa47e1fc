package security

import (
	"slices"
	"strings"

	"github.com/quorate/quorate/command"
)

// This file checks ACLs for commands that reach keys without naming them, such as a query of a
// search index over key prefixes. The user needs access to every key that could have such a prefix.
// As in Redis, a selector is one of a user's independent sets of permissions.

// CoversPrefixes reports whether one selector allows a command, and may read every key with one of the
// prefixes. If writes is set, it must also be allowed to write them.
func (r *Rules) CoversPrefixes(spec *command.Spec, args [][]byte, db int, prefixes []string, writes bool) bool {
	number := r.set.number(spec)
	var uses keyUses
	for i := -1; i < len(r.others); i++ {
		s := r.selector(i)
		if reason, _ := s.check(spec, number, args, db, &uses); reason != Allowed {
			continue
		}
		if s.allKeys || !slices.ContainsFunc(prefixes, func(p string) bool { return s.missesPrefix(p) || writes && !s.coversPrefix(p, writing) }) {
			return true
		}
	}
	return false
}

func (s *selector) missesPrefix(prefix string) bool { return !s.coversPrefix(prefix, reading) }

// coversPrefix reports whether a single pattern is known to match all keys with a prefix. A pattern
// does if it matches the prefix and ends in a wildcard, which an escape or a class could disguise.
func (s *selector) coversPrefix(prefix string, need access) bool {
	return slices.ContainsFunc(s.keys, func(p keyPattern) bool {
		open := strings.HasSuffix(p.text, "*") && !strings.HasSuffix(p.text, `\*`) && !strings.Contains(p.text, "[")
		return open && p.may&need != 0 && (p.text == "*" || match(p.text, []byte(prefix)))
	})
}
