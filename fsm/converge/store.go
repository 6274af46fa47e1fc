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

// isPlain reports whether c can be rebuilt from the keyspace and its timestamps alone.
func (k *key) isPlain(c *cells.Cell) bool {
	if !k.shows(c.Kind) || !isPlain(c) {
		return false
	}
	// Below feature level 7, a mark that has only timestamps cannot have a second one for a hash
	// field's deadline. From that level on, an expired field may be missing from the keyspace, and
	// its mark must then hold its value (see expiry.go).
	if !k.DefersExpiry {
		return !hasSeparateDeadline(c)
	}
	return !k.isExpired(c.Times) || k.shownCell(c.Kind, c.Name).exists
}

// needsMark reports whether c has state that neither the keyspace nor the header holds.
func (k *key) needsMark(c *cells.Cell) bool {
	return !c.Empty() && (!k.isPlain(c) || c.Versions[0].Stamps != k.head.defaults || hasSeparateDeadline(c))
}

// storeWhole replaces all metadata of the key.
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
