package converge

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file applies another region's writes in an active-active database. They arrive as a delta,
// which is the effect of one log entry on one hash slot, or as a copy of the whole slot. The record
// for a key has some or all of its CRDT elements (cells), or a patch: commands to repeat on a
// certain version. A merge combines them with the local state, "shows" the result to clients by
// running ordinary commands, and stores the timestamps in the key's metadata (metadata.go).
//
// A key's metadata has a header (head), which can outlive the value that clients see. For example,
// an expired key is at first only hidden, with its value set aside (parked), because another region
// may have renewed it (expiry.go).
//
// mergeWhole can merge any record other than a patch, but loads every element of the key.
// mergeDeadline and mergeCells avoid that cost for records that change only a part of it.

// merger holds the context for merging one delta or slot copy from another region.
type merger struct {
	*Slot
	cells.Meeting
	tidy func(db int, key []byte, d Deed)
}

// Take merges a delta from another region or, if all is set, a copy of the whole slot. m has the
// version vectors of both regions, which say what writes each has seen. Take calls tidy with the
// mutation records for any garbage collection that should follow.
//
// It returns false if a value is invalid, or a patch fails or does not match the local version. The
// caller must then fetch a copy of the slot. The metadata is unchanged in that case, but patch
// commands that ran before a failing one are not undone. The copy repairs that, unless this region
// first writes to the key: other regions would replay that write on a different value. Host.Run
// must therefore not refuse a command because of local settings (rules.UnlimitedPatches).
func (s *Slot) Take(b *Body, all bool, m cells.Meeting, tidy func(db int, key []byte, d Deed)) bool {
	for i := range b.records {
		if rec := &b.records[i]; !rec.isApplicable(m.Own, s.Level) || rec.kind == patchedKey && !s.open(rec.db, rec.name).matchesPatch(rec) {
			return false
		}
	}
	for i := range b.records {
		if rec := &b.records[i]; slices.ContainsFunc(rec.commands, func(words [][]byte) bool { return !s.Run(rec.db, words) }) {
			return false
		}
	}
	t := merger{s, m, tidy}
	for _, rec := range s.impliedDeletions(b, all) {
		t.mergeWhole(s.open(rec.db, rec.name), &rec)
	}
	for i := range b.records {
		rec := &b.records[i]
		k := s.open(rec.db, rec.name)
		switch k.unparkFor(rec); {
		case rec.kind == patchedKey:
			k.head.defaults = rec.stamps
			k.head.times, _ = m.Times(k.head.times, rec.Times)
			k.showTime()
			k.storeHead()
		case rec.kind == wholeKey || !t.mergeDeadline(k, rec) && !t.mergeCells(k, rec):
			t.mergeWhole(k, rec)
		}
		if rec.kind != patchedKey && k.shows(keyspace.KindStream) {
			// Apply what the other region's consumer groups have acknowledged.
			for _, a := range rec.done {
				k.acknowledge(a)
			}
			k.forgetUnread()
		}
	}
	return true
}

func (k *key) matchesPatch(patch *record) bool {
	return k.isPatchable() && k.head.defaults.At == patch.from
}

// impliedDeletions returns an empty record for each local key that is missing from a slot copy, or
// from a database that the delta flushes.
func (s *Slot) impliedDeletions(b *Body, all bool) (gone []record) {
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

// eachKnown calls visit for each key that is visible or has a header. visit may keep the name.
func (s *Slot) eachKnown(visit func(db int, name []byte)) {
	s.EachKey(s.Number, visit)
	s.eachHead(func(db int, name []byte, _ *head) {
		if s.Keyspace.DB(db).Find(s.Number, name) == nil {
			visit(db, bytes.Clone(name))
		}
	})
}

func (s *Slot) isExpired(ts cells.Times) bool { return ts.Until() != 0 && ts.Until() <= s.Now }

// mergeWhole loads the complete key, merges rec into it, and stores the result.
func (t *merger) mergeWhole(k *key, rec *record) {
	all := k.whole()
	before := all.Cells
	if !all.Merge(&rec.Key, rec.kind == wholeKey, t.Meeting) {
		if rec.state != nil && k.shows(keyspace.KindStream) { // Consumer groups may have advanced.
			t.showStream(k, before, all.Cells, rec)
		}
		return
	}
	// The local version of a string aliases the keyspace, where it is about to be overwritten.
	if len(all.Cells) > 0 && k.shows(keyspace.KindString) {
		for i, v := range all.Cells[0].Versions {
			if t.Own.Has(v.At) {
				all.Cells[0].Versions[i].Value = bytes.Clone(v.Value)
			}
		}
	}
	kind, there, _ := all.Shown()
	there = there && (!t.isExpired(all.Times) || t.showsExpired(kind))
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

// mergeDeadline merges a record that has only the key's deadline, without loading the value. It
// does nothing and returns false if the record has more, or the key is hidden before or afterwards.
func (t *merger) mergeDeadline(k *key, rec *record) bool {
	times, _ := t.Times(k.head.times, rec.Times)
	if !t.DefersExpiry || len(rec.Cells) > 0 || rec.state != nil || k.value == nil || t.isExpired(times) {
		return false
	}
	k.head.times = times
	k.showTime()
	k.storeHead()
	return true
}

// mergeCells merges rec into a collection, loading only the elements that rec names. If it returns
// false, no element has changed, and the caller must use mergeWhole.
func (t *merger) mergeCells(k *key, rec *record) bool {
	times, _ := t.Times(k.head.times, rec.Times)
	// The named elements suffice only for a visible collection that keeps its type. mixed means
	// that the key also has hidden values of another type, and rec.state is the part of a stream
	// that is not in its entries, such as its consumer groups.
	if k.value == nil || k.head.is(mixed) || t.isExpired(times) && !t.showsExpired(k.value.Kind()) || k.shows(keyspace.KindString) || rec.state != nil ||
		k.shows(keyspace.KindObject) ||
		slices.ContainsFunc(rec.Cells, func(c cells.Cell) bool { return !k.shows(c.Kind) }) {
		return false
	}
	kind := k.value.Kind()
	if kind == keyspace.KindList {
		if !k.mergeListCells(&rec.Key, t.Meeting) {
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
	if k.storeHead(); k.value == nil && k.hasHead {
		t.tidy(k.db, k.name, Tidy(0))
	}
	return true
}
