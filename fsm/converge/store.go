package converge

import (
	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
)

// Cells are stored when the keyspace shows what it should: what it has needn't be in the marks.

func (k *key) isPlain(c *cells.Cell) bool {
	if !k.shows(c.Kind) || !isPlain(c) {
		return false
	}
	if !k.DefersExpiry {
		return !timedApart(c)
	}
	return !k.isOver(c.Times) || k.shownCell(c.Kind, c.Name).there
}

// needsMark reports whether the keyspace and the head lack something of a cell.
func (k *key) needsMark(c *cells.Cell) bool {
	return !c.Empty() && (!k.isPlain(c) || c.Versions[0].Stamps != k.head.rest || timedApart(c))
}

// storeWhole replaces all marks of the key.
func (k *key) storeWhole(all *cells.Key) {
	k.dropMarks()
	_, there, several := all.Shown()
	k.head.set(hidden, there && k.value == nil)
	k.head.set(mixed, several)
	k.head.times, k.head.rest = all.Times, k.usualStamps(all.Cells)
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
		k.editPlaces(func(l *keyspace.List) {
			for i := range elements {
				l.PushRight(k.item(&elements[i]), &k.Keyspace.Limits)
			}
		})
	}
	k.storeCells(others)
	k.storeHead()
	k.enqueue(others)
}

// usualStamps returns those that most of the plain cells have, if there are such.
func (k *key) usualStamps(all []cells.Cell) (usual cells.Stamps) {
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
		k.drop(k.aside(cellsName, k.field))
	}
	if k.head.is(placed) {
		k.drop(k.aside(placesName, k.field))
	}
	if k.head.is(parked) {
		k.drop(k.aside(parkedName, k.field))
	}
	k.head = head{}
}

// storeCells replaces the marks of some cells, which aren't a list's. storeHead must follow.
func (k *key) storeCells(some []cells.Cell) {
	markOf := func(c *cells.Cell) []byte {
		if k.needsMark(c) {
			return appendMark(nil, c, k.isPlain(c))
		}
		return nil
	}
	if len(some) > 0 && some[0].Kind == keyspace.KindString {
		k.head.text, some = markOf(&some[0]), some[1:]
	}
	if len(some) == 0 {
		return
	}
	k.editHash(k.aside(cellsName, k.field), func(h *keyspace.Hash) {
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

// storeHead ends each change.
func (k *key) storeHead() {
	h := &k.head
	needed := k.value != nil || h.flags != 0 || len(h.times)+len(h.text) > 0
	if !needed && !k.known {
		return
	}
	k.editHash(k.aside(headsName, nil), func(heads *keyspace.Hash) {
		if needed {
			heads.Set(k.field, h.form(), &k.Keyspace.Limits)
		} else {
			heads.Delete(k.field)
		}
	})
	k.known = needed
}
