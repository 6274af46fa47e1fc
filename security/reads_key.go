package security

import (
	"slices"

	"github.com/quorate/quorate/command"
)

// This file checks ACLs for keys that a command finds while it runs, such as time series that are
// selected by label. The usual check sees only the keys in the arguments. As in Redis, a selector
// is one of a user's independent sets of permissions.

// ReadsKey reports whether one selector allows both a command and reading a key that it has found.
func (r *Rules) ReadsKey(spec *command.Spec, args [][]byte, db int, key []byte) bool {
	number := r.set.number(spec)
	readable := func(p keyPattern) bool { return p.may&reading != 0 && match(p.text, key) }
	var uses keyUses
	for i := -1; i < len(r.others); i++ {
		s := r.selector(i)
		reason, _ := s.check(spec, number, args, db, &uses)
		if reason == Allowed && (s.readsAll() || slices.ContainsFunc(s.keys, readable)) {
			return true
		}
	}
	return false
}
