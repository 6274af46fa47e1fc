package roster

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// This file removes the assignment of a key pattern to a primary region, its home (REGIONS UNHOME).
// Regions exchange their memberships and merge them in any order, which would bring a deleted entry
// back. A removed pattern therefore leaves a tombstone with a later term (version number).
// Tombstones are kept apart from the patterns, so code that routes keys never sees them.

// RemovedPattern is the tombstone of a pattern. It supersedes entries with a term up to its own.
type RemovedPattern struct {
	Pattern string `json:"pattern"`
	Term    uint64 `json:"term"`
}

// MostRemoved is how many different patterns can be removed.
const MostRemoved = 1024

// RemoveHome deletes a pattern. Its keys then follow another pattern, or *. Each primary region
// that may get some of them starts a new term, so it writes only when it has what the other regions
// wrote. Removing a pattern again has no effect.
func (r *Roster) RemoveHome(pattern string) error {
	i := slices.IndexFunc(r.Homes, func(h KeyHome) bool { return h.Pattern == pattern })
	switch known := r.removedTerm(pattern) > 0; {
	case i < 0 && known:
		return nil
	case i < 0:
		return fmt.Errorf("there is no pattern %.140q: REGIONS lists the patterns", pattern)
	case !known && len(r.Removed) >= MostRemoved:
		return fmt.Errorf("%d patterns have been removed, which is the limit: assign %s to another region instead", len(r.Removed), pattern)
	}
	for j := range r.Homes {
		if h := &r.Homes[j]; h.Region != 0 && h.inherits(pattern) {
			h.moveTo(h.Region)
		}
	}
	if !r.All {
		r.MoveHome(r.Home)
	}
	r.addTombstone(RemovedPattern{pattern, r.Homes[i].Term + 1})
	r.normalize()
	return nil
}

// CanDrop reports whether a pattern can be removed instead of being given to all regions: it has or
// had a primary region, and all regions write its keys without it.
func (r *Roster) CanDrop(pattern string) bool {
	h := r.homeOfPattern(pattern)
	hadHome := h != nil && h.Region != 0 || h == nil && r.removedTerm(pattern) > 0
	return hadHome && r.All && len(r.Removed) < MostRemoved &&
		!slices.ContainsFunc(r.Homes, func(h KeyHome) bool { return h.Region != 0 && h.inherits(pattern) })
}

// inherits reports whether h may get keys of a pattern that is removed. It compares only the literal
// prefixes, so it may report true for patterns that have no key in common.
func (h *KeyHome) inherits(pattern string) bool {
	a, b := literalPrefix(h.Pattern), literalPrefix(pattern)
	return comparePatterns(pattern, h.Pattern) < 0 && (strings.HasPrefix(a, b) || strings.HasPrefix(b, a))
}

func literalPrefix(pattern string) string {
	if i := strings.IndexAny(pattern, `*?[\`); i >= 0 {
		return pattern[:i]
	}
	return pattern
}

// comparePatterns orders patterns as they are tried: the longest first.
func comparePatterns(a, b string) int { return cmp.Or(len(b)-len(a), cmp.Compare(a, b)) }

// removedTerm returns the term of a pattern's tombstone, or 0.
func (r *Roster) removedTerm(pattern string) uint64 {
	if i, found := r.findRemoved(pattern); found {
		return r.Removed[i].Term
	}
	return 0
}

func (r *Roster) findRemoved(pattern string) (int, bool) {
	return slices.BinarySearchFunc(r.Removed, pattern, func(t RemovedPattern, p string) int { return cmp.Compare(t.Pattern, p) })
}

// addTombstone adds a tombstone, or raises its term.
func (r *Roster) addTombstone(t RemovedPattern) {
	if i, found := r.findRemoved(t.Pattern); found {
		r.Removed[i].Term = max(r.Removed[i].Term, t.Term)
	} else {
		r.Removed = slices.Insert(r.Removed, i, t)
	}
}
