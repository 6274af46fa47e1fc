package security

import (
	"slices"

	"github.com/quorate/quorate/command"
)

// This file keeps change capture from bypassing ACLs. A capture copies the changes of all keys with
// given prefixes into a stream, so a user who reads that stream must be allowed to read those keys
// too. As in Redis, a selector is one of a user's independent sets of permissions.

// LimitsReads reports whether any selector is unable to read all keys.
func (r *Rules) LimitsReads() bool {
	return !r.root.readsAll() || slices.ContainsFunc(r.others, func(s *selector) bool { return !s.readsAll() })
}

// ReadsCapture reports whether one selector allows a command, and may read both the stream of a
// change capture and every key with one of its prefixes. Without prefixes, it must read all keys.
func (r *Rules) ReadsCapture(spec *command.Spec, args [][]byte, db int, stream string, prefixes []string) bool {
	number := r.set.number(spec)
	var uses keyUses
	for i := -1; i < len(r.others); i++ {
		s := r.selector(i)
		if reason, _ := s.check(spec, number, args, db, &uses); reason != Allowed {
			continue
		}
		if s.readsAll() || len(prefixes) > 0 && s.touches([]byte(stream), command.KeyAccess) && !slices.ContainsFunc(prefixes, s.missesPrefix) {
			return true
		}
	}
	return false
}
