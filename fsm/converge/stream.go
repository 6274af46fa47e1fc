package converge

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
)

// The entries and groups of a stream are cells. What groups have read is none (groups.go), nor are its counters: these travel as its state, a dump without
// entries. Where all of a stream is new to a region, that takes the state as it is. So a stream with a home is the same everywhere, pending entries included:
// each of its writes is a patch, which gives all cells a new stamp.

func entryValue(e *keyspace.StreamEntry) (value []byte) {
	e.Each(func(field, its []byte) { value = wire.AppendBytes(wire.AppendBytes(value, field), its) })
	return value
}

// pairsOf returns the fields and values of an entry's cell, nil if it has none that XADD takes.
func pairsOf(value []byte) (pairs [][]byte) {
	r := wire.Reader{Rest: value}
	for len(r.Rest) > 0 && !r.Bad {
		pairs = append(pairs, r.Bytes())
	}
	if r.Bad || len(pairs)%2 != 0 || !new(keyspace.Stream).Fits(pairs) {
		return nil
	}
	return pairs
}

func streamCell(s *keyspace.Stream, name []byte) (cell shown) {
	if id, is := cells.EntryOf(name); is {
		s.Walk(id, id, false, func(e *keyspace.StreamEntry) bool {
			cell = shown{value: entryValue(e), there: true}
			return false
		})
		return cell
	}
	group, is := cells.GroupOf(name)
	return shown{there: len(name) == 0 || is && s.Group(group) != nil}
}

func eachStreamCell(s *keyspace.Stream, visit func(name []byte, s shown)) {
	visit(nil, shown{there: true})
	var last keyspace.StreamID // RESTORE takes entries in any order
	s.Walk(last, keyspace.MaxStreamID, false, func(e *keyspace.StreamEntry) bool {
		if last.Less(e.ID) {
			last = e.ID
			visit(cells.EntryName(e.ID), shown{value: entryValue(e), there: true})
		}
		return true
	})
	for _, g := range s.Groups() {
		visit(cells.GroupName([]byte(g.Name())), shown{there: true})
	}
}

func dumpOf(s *keyspace.Stream) []byte {
	value := keyspace.NewStreamValue(s)
	return rdb.AppendWholeDump(nil, &value)
}

func idWord(id keyspace.StreamID) []byte { return id.Append(nil) }

func idWords(ids []keyspace.StreamID) (words [][]byte) {
	for _, id := range ids {
		words = append(words, idWord(id))
	}
	return words
}

// ofStream returns those of some cells that are a stream's.
func ofStream(all []cells.Cell) []cells.Cell {
	from, _ := slices.BinarySearchFunc(all, cells.Cell{Kind: keyspace.KindStream}, cells.Compare)
	return all[from:]
}

// cellIn returns one of some cells of a stream, or an empty one.
func cellIn(all []cells.Cell, name []byte) *cells.Cell {
	if i, there := slices.BinarySearchFunc(all, cells.Cell{Kind: keyspace.KindStream, Name: name}, cells.Compare); there {
		return &all[i]
	}
	return &cells.Cell{}
}

// anyMade reports whether a vector has, or hasn't, the command that has made a version of one of some cells.
func anyMade(some []cells.Cell, v stamp.Vector, has bool) bool {
	return slices.ContainsFunc(some, func(c cells.Cell) bool {
		return slices.ContainsFunc(c.Versions, func(one cells.Version) bool { return v.Has(one.Made) == has })
	})
}

// showStream has the keyspace show all cells of a stream, which were others before a record was merged.
func (t *taking) showStream(k *key, before, all []cells.Cell, rec *record) {
	before, all = ofStream(before), ofStream(all)
	switch theirs := rec.kind == wholeKey && rec.state != nil && !anyMade(all, t.Theirs, false); {
	case theirs && (k.value == nil || !anyMade(all, t.Own, true)):
		k.restoreStream(rec.state, all)
		return
	case k.value == nil:
		k.restoreStream(&keyspace.Stream{}, all)
	default:
		k.showEntries(before, all)
	}
	if !k.shows(keyspace.KindStream) { // it is larger than RESTORE takes
		return
	}
	t.showGroups(k, all, rec)
	if s := k.value.Stream(); rec.state != nil && (s.LastID().Less(rec.state.LastID()) || s.Added() < rec.state.Added()) {
		last := slices.MaxFunc([]keyspace.StreamID{s.LastID(), s.TopID(), rec.state.LastID()}, keyspace.StreamID.Compare)
		k.run("XSETID", idWord(last), []byte("ENTRIESADDED"), number(max(s.Added(), rec.state.Added())))
	}
}

// restoreStream has the key be a stream that has no entries so far, with those of some cells.
func (k *key) restoreStream(s *keyspace.Stream, all []cells.Cell) {
	last, added := s.LastID(), s.Added()
	for i := range all {
		id, is := cells.EntryOf(all[i].Name)
		if value, there := all[i].Value(); is && there {
			s.Add(id, pairsOf(value), &k.Keyspace.Limits)
		}
	}
	if s.SetAdded(max(added, int64(s.Len()))); s.LastID().Less(last) {
		s.SetLastID(last)
	}
	k.run("RESTORE", number(k.head.times.Until()), dumpOf(s), []byte("REPLACE"), []byte("ABSTTL"))
}

// showEntries has a stream that is shown get and lose the entries in which some cells differ from what they were.
func (k *key) showEntries(before, now []cells.Cell) {
	var late []keyspace.StreamItem
	var passed, gone []keyspace.StreamID
	last := k.value.Stream().LastID()
	for i := range now {
		id, is := cells.EntryOf(now[i].Name)
		value, there := now[i].Value()
		switch old, was := cellIn(before, now[i].Name).Value(); {
		case !is, there == was && bytes.Equal(value, old):
		case !there:
			gone = append(gone, id)
		case last.Less(id):
			k.run("XADD", append([][]byte{idWord(id)}, pairsOf(value)...)...)
		default:
			if late = append(late, keyspace.StreamItem{ID: id, Pairs: pairsOf(value)}); !was {
				passed = append(passed, id)
			}
		}
	}
	if len(late) > 0 {
		k.Insert(k.db, k.name, late)
		k.look()
		k.cameLate(passed)
	}
	k.removeEntries(gone)
}

// removeEntries removes some that the stream has. The first ones are trimmed: behind XDEL, groups don't know their lag.
func (k *key) removeEntries(ids []keyspace.StreamID) {
	s, first := k.value.Stream(), 0
	s.Walk(keyspace.StreamID{}, keyspace.MaxStreamID, false, func(e *keyspace.StreamEntry) bool {
		if first == len(ids) || e.ID != ids[first] {
			return false
		}
		first++
		return true
	})
	if first > 0 {
		k.run("XTRIM", []byte("MAXLEN"), number(s.Len()-first))
	}
	k.runIfAny("XDEL", idWords(ids[first:]))
}
