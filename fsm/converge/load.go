package converge

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/listpack"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/stamp"
)

// This file rebuilds the CRDT state of a key in an active-active database, so that it can be merged
// or sent to another region. The keyspace has only what clients see of each element (cell), such as
// a hash field. The rest is metadata. The key's header (head) has default timestamps, and an
// element that differs from them has a record (mark). A plain mark has only timestamps. A full mark
// has the element's whole state, including values that clients do not see.

// shown is the visible state of an element, as stored in the keyspace.
type shown struct {
	value  []byte
	until  int64 // The deadline of a hash field, or 0.
	exists bool
}

func (k *key) shows(kind keyspace.Kind) bool { return k.value != nil && k.value.Kind() == kind }

// length returns the number of visible elements.
func (k *key) length() int {
	if k.value == nil {
		return 0
	}
	switch v := k.value; v.Kind() {
	case keyspace.KindList:
		return v.List().Len()
	case keyspace.KindSet:
		return v.Set().Len()
	case keyspace.KindZSet:
		return v.ZSet().Len()
	case keyspace.KindHash:
		return v.Hash().Len()
	case keyspace.KindStream:
		return 1 + v.Stream().Len() + len(v.Stream().Groups()) // The stream itself is an element.
	case keyspace.KindString, keyspace.KindObject:
	}
	return 1
}

// shownCell looks up an element in the keyspace. It does not support lists. The value of a string
// aliases the keyspace.
func (k *key) shownCell(kind keyspace.Kind, name []byte) (s shown) {
	if !k.shows(kind) {
		return s
	}
	switch v := k.value; kind {
	case keyspace.KindString:
		return shown{value: v.Str(nil), exists: true}
	case keyspace.KindObject: // The whole object is one element, so the latest write wins.
		return shown{value: rdb.AppendWholeDump(nil, v), exists: true}
	case keyspace.KindList: // Its elements have no names.
	case keyspace.KindStream:
		return streamCell(v.Stream(), name)
	case keyspace.KindSet:
		s.exists = v.Set().Contains(name)
	case keyspace.KindZSet:
		if score, there := v.ZSet().Score(name); there {
			return shown{value: cells.ScoreText(score), exists: true}
		}
	case keyspace.KindHash:
		var scratch listpack.Scratch
		if value, there := v.Hash().Get(name, &scratch); there {
			return shown{bytes.Clone(value), v.Hash().ExpireAt(name), true}
		}
	}
	return s
}

// eachShown calls visit for each visible element. List elements come in order and have no name. The
// arguments are copies, except for the value of a string (see shownCell).
func (k *key) eachShown(visit func(name []byte, s shown)) {
	if k.value == nil {
		return
	}
	one := func(name, value []byte, until int64) bool {
		visit(bytes.Clone(name), shown{bytes.Clone(value), until, true})
		return true
	}
	switch v := k.value; v.Kind() {
	case keyspace.KindList:
		v.List().Each(func(_ int, value []byte) bool { return one(nil, value, 0) })
	case keyspace.KindSet:
		v.Set().Each(func(member []byte) bool { return one(member, nil, 0) })
	case keyspace.KindZSet:
		v.ZSet().Range(0, v.ZSet().Len(), false, func(member []byte, score float64) bool { return one(member, cells.ScoreText(score), 0) })
	case keyspace.KindHash:
		v.Hash().EachTimed(one)
	case keyspace.KindStream:
		eachStreamCell(v.Stream(), visit)
	case keyspace.KindString, keyspace.KindObject:
		visit(nil, k.shownCell(v.Kind(), nil))
	}
}

// markOf returns the mark of an element, or nil. It does not support lists.
func (k *key) markOf(kind keyspace.Kind, name []byte) []byte {
	switch {
	case kind == keyspace.KindString:
		return k.head.stringMark
	case !k.head.is(marked):
		return nil
	}
	return k.lookUp(k.metaKey(cellsName, k.field), markName(kind, name))
}

// stampsOf returns the timestamps of an element's value and deadline, given a plain or empty mark.
func (k *key) stampsOf(mark []byte) (value cells.Stamps, deadline stamp.Stamp) {
	if len(mark) == 0 {
		return k.head.defaults, k.head.defaults.At
	}
	r := cells.NewReader(mark[1:])
	if value = r.Stamps(); len(r.Rest) > 0 {
		return value, r.Stamp()
	}
	return value, value.At
}

// cellOf builds an element from its mark and its visible state. The result aliases the arguments.
func (k *key) cellOf(kind keyspace.Kind, name, mark []byte, s shown) cells.Cell {
	c := cells.Cell{Kind: kind, Name: name}
	switch {
	case isFull(mark):
		r := cells.NewReader(mark[1:])
		r.State(&c)
	case s.exists:
		stamps, timed := k.stampsOf(mark)
		c.Versions = []cells.Version{{Stamps: stamps, Value: s.value}}
		if s.until != 0 {
			c.Times = cells.Times{{At: timed, Until: s.until}}
		}
	}
	return c
}

// cell loads one element. It does not support lists.
func (k *key) cell(kind keyspace.Kind, name []byte) cells.Cell {
	return k.cellOf(kind, name, k.markOf(kind, name), k.shownCell(kind, name))
}

// fullCells returns the elements that are stored entirely in their marks, unsorted.
func (k *key) fullCells() (all []cells.Cell) {
	k.eachMark(func(kind keyspace.Kind, name, mark []byte) {
		if isFull(mark) {
			all = append(all, k.cellOf(kind, bytes.Clone(name), bytes.Clone(mark), shown{}))
		}
	})
	return all
}

// eachMark calls visit for the key's marks, which may be empty. visit copies what it keeps.
func (k *key) eachMark(visit func(kind keyspace.Kind, name, mark []byte)) {
	add := func(kind keyspace.Kind, name, mark []byte) bool {
		visit(kind, name, mark)
		return true
	}
	add(keyspace.KindString, nil, k.head.stringMark)
	if k.head.is(marked) {
		k.find(k.metaKey(cellsName, k.field)).Hash().Each(func(name, mark []byte) bool { return add(keyspace.Kind(name[0]), name[1:], mark) })
	}
	// A list keeps its marks in a parallel list, each with its element's permanent position, which
	// serves as the element's name.
	if k.head.is(positioned) {
		k.positions().Each(func(_ int, item []byte) bool {
			place, mark := splitItem(item)
			return add(keyspace.KindList, place, mark)
		})
	}
}

// whole loads the complete CRDT state of the key. That includes an expired value that is kept as a
// dump ("parked") because another region may have renewed it; see expiry.go.
func (k *key) whole() *cells.Key {
	k = k.unparked()
	all := &cells.Key{Times: k.head.times, Cells: slices.Grow(k.fullCells(), k.length())}
	if k.shows(keyspace.KindList) {
		k.eachElement(func(place, mark []byte, s shown) {
			if !isFull(mark) {
				all.Cells = append(all.Cells, k.cellOf(keyspace.KindList, place, mark, s))
			}
		})
	} else {
		k.eachShown(func(name []byte, s shown) {
			if mark := k.markOf(k.value.Kind(), name); !isFull(mark) {
				all.Cells = append(all.Cells, k.cellOf(k.value.Kind(), name, mark, s))
			}
		})
	}
	slices.SortFunc(all.Cells, cells.Compare)
	return all
}
