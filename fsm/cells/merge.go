package cells

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/fsm/stamp"
)

// This file resolves concurrent writes to a key in an active-active database, so that all regions
// reach the same state. A key consists of elements (Cell), such as hash fields. An element has
// timestamped values and deadlines, and a counter has one Share of increments for each incarnation
// of a region (stamp.Life). A version vector says which writes a region has seen. If a region has
// seen a write but lacks it, it has deleted or overwritten it, so no tombstones are needed.

// Meeting is the context of a merge: the local and the remote version vector of the slot.
type Meeting struct{ Own, Theirs stamp.Vector }

// Merge merges another region's elements into k, and reports whether k changed. If whole is set,
// theirs is the complete key, so elements that it lacks are treated as empty there. Deleted
// elements remain in k as empty ones. theirs may omit the values that m.Own covers.
func (k *Key) Merge(theirs *Key, whole bool, m Meeting) (changed bool) {
	k.Times, changed = m.Times(k.Times, theirs.Times)
	own, rest := k.Cells, theirs.Cells
	k.Cells = make([]Cell, 0, max(len(own), len(rest)))
	for len(own)+len(rest) > 0 {
		var c, other Cell
		named := len(own) == 0 || len(rest) > 0 && Compare(own[0], rest[0]) >= 0
		if named {
			other, rest = rest[0], rest[1:]
			c.Kind, c.Name = other.Kind, other.Name
		}
		if len(own) > 0 && (!named || Compare(own[0], other) == 0) {
			c, own = own[0], own[1:]
		}
		if named || whole {
			changed = c.merge(&other, m) || changed
		}
		k.Cells = append(k.Cells, c)
	}
	return changed
}

func (c *Cell) merge(theirs *Cell, m Meeting) bool {
	var versions, times bool
	c.Versions, versions = mergeWrites(c.Versions, theirs.Versions, m, func(v Version) stamp.Stamp { return v.At })
	c.Times, times = m.Times(c.Times, theirs.Times)
	before := c.Shares
	c.Shares = mergeShares(before, theirs.Shares, m)
	return versions || times || !slices.Equal(before, c.Shares)
}

// Times merges two sets of deadlines, and reports whether the result differs from own.
func (m Meeting) Times(own, theirs Times) (Times, bool) {
	return mergeWrites(own, theirs, m, func(t Time) stamp.Stamp { return t.At })
}

// mergeWrites keeps the writes that both sides have, and those that one side has and the other has
// not seen. It does not modify its arguments.
func mergeWrites[S ~[]W, W any](own, theirs S, m Meeting, at func(W) stamp.Stamp) (left S, changed bool) {
	deleted := func(w W) bool {
		return m.Theirs.Has(at(w)) && !slices.ContainsFunc(theirs, func(other W) bool { return at(other) == at(w) })
	}
	isNew := func(w W) bool { return !m.Own.Has(at(w)) }
	if !slices.ContainsFunc(own, deleted) && !slices.ContainsFunc(theirs, isNew) {
		return own, false
	}
	left = slices.DeleteFunc(slices.Clone(own), deleted)
	for _, w := range theirs {
		if isNew(w) {
			left = append(left, w)
		}
	}
	slices.SortFunc(left, func(a, b W) int { return cmp.Compare(at(a), at(b)) })
	return left, true
}

func mergeShares(own, theirs []Share, m Meeting) (left []Share) {
	of := func(all []Share, l stamp.Life) int {
		return slices.IndexFunc(all, func(s Share) bool { return s.At.Life() == l })
	}
	for _, a := range own {
		i := of(theirs, a.At.Life())
		switch {
		case i >= 0:
			left = append(left, a.join(theirs[i]))
		case !m.Theirs.Has(a.At):
			left = append(left, a)
		}
	}
	for _, b := range theirs {
		if of(own, b.At.Life()) < 0 && !m.Own.Has(b.At) {
			left = append(left, b)
		}
	}
	slices.SortFunc(left, func(a, b Share) int { return cmp.Compare(a.At.Life(), b.At.Life()) })
	return left
}

// join merges two states of one incarnation's counter share. If they start at different timestamps,
// the owner has deleted the older share, so the newer one replaces it.
func (s Share) join(other Share) Share {
	if s.From != other.From {
		if other.From > s.From {
			return other
		}
		return s
	}
	if other.At > s.At {
		s.At, s.Sum = other.At, other.Sum
	}
	if other.Gone > s.Gone {
		s.Gone, s.Taken = other.Gone, other.Taken
	}
	return s
}
