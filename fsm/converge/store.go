package converge

import (
	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
)

// To merge concurrent writes, an active-active database keeps timestamps for each element ("cell")
// of a key, and the values that clients do not see. They are stored in the hidden metadata
// database. A key's header has default timestamps, so only elements that differ need a record.
//
// This file writes a key's CRDT metadata: its header and its per-element records (marks). The
// keyspace must be updated first, because marks omit the values that it holds.
//
// A list element's mark is kept with the element's permanent position, in a metadata list that
// parallels the visible one (list.go). A string has only one element, whose mark is in the header.
// All other marks are in one hash per key.

// isPlain reports whether c can be rebuilt from the keyspace and its timestamps alone. The mark of
// such a "plain" element needs no value. The function isPlain checks the element itself, for
// example that it has no concurrent versions. This method also checks that the keyspace holds it,
// which requires that clients see the key with the element's type.
func (k *key) isPlain(c *cells.Cell) bool {
	if !k.shows(c.Kind) || !isPlain(c) {
		return false
	}
	// A hash field has a second timestamp if another write has set its deadline. Below feature
	// level 7 (DefersExpiry), a plain mark cannot hold that one. From that level on it can, but an
	// expired field may be missing from the keyspace, and its mark must then hold its value (see
	// expiry.go).
	if !k.DefersExpiry {
		return !hasSeparateDeadline(c)
	}
	return !k.isExpired(c.Times) || k.shownCell(c.Kind, c.Name).exists
}

// needsMark reports whether c has state that neither the keyspace nor the header holds.
func (k *key) needsMark(c *cells.Cell) bool {
	return !c.Empty() && (!k.isPlain(c) || c.Versions[0].Stamps != k.head.defaults || hasSeparateDeadline(c))
}

// storeWhole replaces all metadata of the key with that of all, its complete CRDT state. The header
// records whether the key has expired but is not deleted yet (hidden), and whether it also has
// values of a type that clients do not see (mixed).
func (k *key) storeWhole(all *cells.Key) {
	k.dropMarks()
	_, there, several := all.Shown()
	k.head.set(hidden, there && k.value == nil)
	k.head.set(mixed, several)
	k.head.times, k.head.defaults = all.Times, k.majorityStamps(all.Cells)
	var elements, others []cells.Cell
	for _, c := range all.Cells {
		switch {
		case c.Empty():
		case c.Kind == keyspace.KindList:
			elements = append(elements, c)
		case k.needsMark(&c):
			others = append(others, c)
		}
	}
	if len(elements) > 0 {
		k.editPositions(func(l *keyspace.List) {
			for i := range elements {
				l.PushRight(k.item(&elements[i]), &k.Keyspace.Limits)
			}
		})
	}
	k.storeCells(others)
	k.storeHead()
	// If the key or some fields have expired, queue the deletions that are up to this region.
	k.enqueue(others)
}

// majorityStamps returns the timestamps shared by a majority of the plain elements, if there is one
// (Boyer-Moore vote). Elements with these timestamps usually need no mark.
func (k *key) majorityStamps(all []cells.Cell) (usual cells.Stamps) {
	lead := 0
	for i := range all {
		switch c := &all[i]; {
		case !k.isPlain(c):
		case lead == 0:
			usual, lead = c.Versions[0].Stamps, 1
		case c.Versions[0].Stamps == usual:
			lead++
		default:
			lead--
		}
	}
	return usual
}

// dropMarks deletes the key's hash of marks, its list of positions, and the dump in which an
// expired value waits for its deletion or renewal (parked). It resets the header only in memory.
func (k *key) dropMarks() {
	if k.head.is(marked) {
		k.drop(k.metaKey(cellsName, k.field))
	}
	if k.head.is(positioned) {
		k.drop(k.metaKey(positionsName, k.field))
	}
	if k.head.is(parked) {
		k.drop(k.metaKey(parkedName, k.field))
	}
	k.head = head{}
}

// storeCells replaces the marks of the given elements, which must not be list elements. The caller
// must call storeHead afterwards.
func (k *key) storeCells(some []cells.Cell) {
	markOf := func(c *cells.Cell) []byte {
		if k.needsMark(c) {
			return appendMark(nil, c, k.isPlain(c))
		}
		return nil
	}
	if len(some) > 0 && some[0].Kind == keyspace.KindString {
		k.head.stringMark, some = markOf(&some[0]), some[1:]
	}
	if len(some) == 0 {
		return
	}
	k.editHash(k.metaKey(cellsName, k.field), func(h *keyspace.Hash) {
		for i := range some {
			if name, mark := markName(some[i].Kind, some[i].Name), markOf(&some[i]); mark != nil {
				h.Set(name, mark, &k.Keyspace.Limits)
			} else {
				h.Delete(name)
			}
		}
		k.head.set(marked, h.Len() > 0)
	})
}

// storeHead writes the header, or deletes it if nothing is left of the key. Every change to the
// metadata must call it.
func (k *key) storeHead() {
	h := &k.head
	needed := k.value != nil || h.flags != 0 || len(h.times)+len(h.stringMark) > 0
	if !needed && !k.hasHead {
		return
	}
	k.editHash(k.metaKey(headsName, nil), func(heads *keyspace.Hash) {
		if needed {
			heads.Set(k.field, h.encode(), &k.Keyspace.Limits)
		} else {
			heads.Delete(k.field)
		}
	})
	k.hasHead = needed
}
