package converge

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
)

// taking is a body while it is merged.
type taking struct {
	*Slot
	cells.Meeting
	tidy func(db int, key []byte, d Deed)
}

// Take merges what another region has of some keys, or with all of all. It hands tidy the deeds that should follow. False: a copy is needed, as a patch is for
// another value than the one here, or a value can't be read. No cell has changed then.
func (s *Slot) Take(b *Body, all bool, m cells.Meeting, tidy func(db int, key []byte, d Deed)) bool {
	for i := range b.records {
		if rec := &b.records[i]; !rec.canShow(m.Own, s.Level) || rec.kind == patchedKey && !s.open(rec.db, rec.name).fits(rec) {
			return false
		}
	}
	for i := range b.records {
		if rec := &b.records[i]; slices.ContainsFunc(rec.commands, func(words [][]byte) bool { return !s.Run(rec.db, words) }) {
			return false // the value of the copy will replace it
		}
	}
	t := taking{s, m, tidy}
	for _, rec := range s.unnamed(b, all) {
		t.whole(s.open(rec.db, rec.name), &rec)
	}
	for i := range b.records {
		rec := &b.records[i]
		k := s.open(rec.db, rec.name)
		switch k.unparkFor(rec); {
		case rec.kind == patchedKey:
			k.head.rest = rec.stamps
			k.head.times, _ = m.Times(k.head.times, rec.Times)
			k.showTime()
			k.storeHead()
		case rec.kind == wholeKey || !t.deadline(k, rec) && !t.some(k, rec):
			t.whole(k, rec)
		}
		if rec.kind != patchedKey && k.shows(keyspace.KindStream) {
			for _, a := range rec.done {
				k.acknowledge(a)
			}
			k.forgetUnread()
		}
	}
	return true
}

func (k *key) fits(patch *record) bool { return k.isPatchable() && k.head.rest.At == patch.from }

// unnamed returns an empty record for each key here of which a body says that it isn't there by not naming it.
func (s *Slot) unnamed(b *Body, all bool) (gone []record) {
	if !all && len(b.emptied) == 0 {
		return nil
	}
	named := make(map[string]bool, len(b.records))
	for i := range b.records {
		named[string(fieldOf(b.records[i].db, b.records[i].name))] = true
	}
	s.eachKnown(func(db int, name []byte) {
		if (all || slices.Contains(b.emptied, db)) && !named[string(fieldOf(db, name))] {
			gone = append(gone, record{kind: wholeKey, db: db, name: name})
		}
	})
	return gone
}

// eachKnown calls visit for the keys that are shown or have a head. It may keep the names.
func (s *Slot) eachKnown(visit func(db int, name []byte)) {
	s.EachKey(s.Number, visit)
	s.eachHead(func(db int, name []byte, _ *head) {
		if s.Keyspace.DB(db).Find(s.Number, name) == nil {
			visit(db, bytes.Clone(name))
		}
	})
}

func (s *Slot) isOver(ts cells.Times) bool { return ts.Until() != 0 && ts.Until() <= s.Now }

// whole merges a record with all of a key.
func (t *taking) whole(k *key, rec *record) {
	all := k.whole()
	before := all.Cells
	if !all.Merge(&rec.Key, rec.kind == wholeKey, t.Meeting) {
		if rec.state != nil && k.shows(keyspace.KindStream) { // its groups may have read
			t.showStream(k, before, all.Cells, rec)
		}
		return
	}
	if len(all.Cells) > 0 && k.shows(keyspace.KindString) { // which is about to be overwritten
		for i, v := range all.Cells[0].Versions {
			if t.Own.Has(v.At) {
				all.Cells[0].Versions[i].Value = bytes.Clone(v.Value)
			}
		}
	}
	kind, there, _ := all.Shown()
	there = there && (!t.isOver(all.Times) || t.showsExpired(kind))
	if k.value != nil && (!there || !k.shows(kind)) {
		k.run("DEL")
	}
	if k.head.times = all.Times; there && kind == keyspace.KindStream {
		t.showStream(k, before, all.Cells, rec)
		k.showTime()
	} else if there {
		k.show(kind, all.Cells)
	}
	k.storeWhole(all)
	if k.value == nil && t.tidyWhole(all) || k.value != nil && slices.ContainsFunc(all.Cells, func(c cells.Cell) bool { return t.tidyCell(&c) }) {
		t.tidy(k.db, k.name, Tidy(0))
	}
}

// deadline merges a record that has only the deadline of a key, without a look at the value.
// False: the record has more, or the key is hidden before or afterwards; nothing has changed.
func (t *taking) deadline(k *key, rec *record) bool {
	times, _ := t.Times(k.head.times, rec.Times)
	if !t.DefersExpiry || len(rec.Cells) > 0 || rec.state != nil || k.value == nil || t.isOver(times) {
		return false
	}
	k.head.times = times
	k.showTime()
	k.storeHead()
	return true
}

// some merges a record with only those cells of a collection that it names. False: nothing has changed, as more has to be looked at.
func (t *taking) some(k *key, rec *record) bool {
	times, _ := t.Times(k.head.times, rec.Times)
	if k.value == nil || k.head.is(mixed) || t.isOver(times) && !t.showsExpired(k.value.Kind()) || k.shows(keyspace.KindString) || rec.state != nil ||
		k.shows(keyspace.KindObject) ||
		slices.ContainsFunc(rec.Cells, func(c cells.Cell) bool { return !k.shows(c.Kind) }) {
		return false
	}
	kind := k.value.Kind()
	if kind == keyspace.KindList {
		if !k.takeElements(&rec.Key, t.Meeting) {
			return false
		}
		k.head.times = times
		k.showTime()
	} else {
		own := cells.Key{Cells: make([]cells.Cell, len(rec.Cells))}
		for i, c := range rec.Cells {
			own.Cells[i] = k.cell(kind, c.Name)
		}
		before := own.Cells
		own.Merge(&rec.Key, false, t.Meeting)
		if k.head.times = times; kind == keyspace.KindStream {
			k.showEntries(before, own.Cells)
			k.showTime()
		} else {
			k.show(kind, own.Cells)
		}
		k.storeCells(own.Cells)
		if k.DefersExpiry && k.value == nil { // expired fields may be left
			k.head.set(hidden, slices.ContainsFunc(k.fullCells(), func(c cells.Cell) bool { return c.Latest() != 0 }))
		}
		k.enqueue(own.Cells)
		for _, c := range own.Cells {
			if t.tidyCell(&c) {
				t.tidy(k.db, k.name, Tidy(kind, c.Name))
			}
		}
	}
	if k.storeHead(); k.value == nil && k.known {
		t.tidy(k.db, k.name, Tidy(0))
	}
	return true
}
