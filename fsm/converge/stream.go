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

// This file replicates streams between the regions of an active-active database. Entries and
// consumer groups are CRDT elements. The groups' progress (see groups.go) and the stream's counters
// are not: they are sent as the stream's "state", a dump without entries.
//
// If all elements of a stream are new to a region, the region adopts that state unchanged. A stream
// that only one region may write is therefore identical everywhere, including its pending entries.
// Each write to such a stream is replicated as a command to repeat (Patch), and gives all elements
// a new timestamp. A region that has missed one finds them all new in the next copy of the slot.
//
// The code calls an element a "cell". To "show" merged elements is to run the commands that make
// the stream in the keyspace, which clients read, match them.

// entryValue encodes the fields and values of an entry, each with its length as a prefix.
func entryValue(e *keyspace.StreamEntry) (value []byte) {
	e.Each(func(field, its []byte) { value = wire.AppendBytes(wire.AppendBytes(value, field), its) })
	return value
}

// pairsOf decodes the fields and values of an entry. It returns nil if XADD would reject them.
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

// streamCell returns the visible state of the named element; see eachStreamCell for the names.
func streamCell(s *keyspace.Stream, name []byte) (cell shown) {
	if id, is := cells.EntryOf(name); is {
		s.Walk(id, id, false, func(e *keyspace.StreamEntry) bool {
			cell = shown{value: entryValue(e), exists: true}
			return false
		})
		return cell
	}
	group, is := cells.GroupOf(name)
	return shown{exists: len(name) == 0 || is && s.Group(group) != nil}
}

// eachStreamCell calls visit for each element of a stream. The first has no name and stands for the
// stream itself, which can exist without entries. The entries and the consumer groups follow.
func eachStreamCell(s *keyspace.Stream, visit func(name []byte, s shown)) {
	visit(nil, shown{exists: true})
	var last keyspace.StreamID // RESTORE accepts entries that are out of order. Skip those.
	s.Walk(last, keyspace.MaxStreamID, false, func(e *keyspace.StreamEntry) bool {
		if last.Less(e.ID) {
			last = e.ID
			visit(cells.EntryName(e.ID), shown{value: entryValue(e), exists: true})
		}
		return true
	})
	for _, g := range s.Groups() {
		visit(cells.GroupName([]byte(g.Name())), shown{exists: true})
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

// ofStream returns the sorted elements from the first stream element on. That includes an object
// element, which sorts last.
func ofStream(all []cells.Cell) []cells.Cell {
	from, _ := slices.BinarySearchFunc(all, cells.Cell{Kind: keyspace.KindStream}, cells.Compare)
	return all[from:]
}

// cellIn returns the named stream element from a sorted slice, or an empty element.
func cellIn(all []cells.Cell, name []byte) *cells.Cell {
	if i, there := slices.BinarySearchFunc(all, cells.Cell{Kind: keyspace.KindStream, Name: name}, cells.Compare); there {
		return &all[i]
	}
	return &cells.Cell{}
}

// anyMade tells whether a region already knew some elements, given its version vector v: the record
// of the writes that it has seen. Each version of an element counts by the write that first made
// it, even if it was renewed since. anyMade reports whether v has seen any of those writes or, if
// has is false, whether v lacks any.
func anyMade(some []cells.Cell, v stamp.Vector, has bool) bool {
	return slices.ContainsFunc(some, func(c cells.Cell) bool {
		return slices.ContainsFunc(c.Versions, func(one cells.Version) bool { return v.Has(one.Made) == has })
	})
}

// showStream updates the keyspace after rec, another region's update of the key, was merged into a
// stream. before and all are the key's elements before and after the merge. t.Own and t.Theirs are
// the version vectors of this region and the other one.
//
// It either adopts the other region's state, or updates the local entries and consumer groups. In
// the latter case, it also raises the last ID and the count of added entries to those of the other
// region.
func (t *merger) showStream(k *key, before, all []cells.Cell, rec *record) {
	before, all = ofStream(before), ofStream(all)
	// theirs means that the other region has sent the whole stream, and had seen all that remains
	// after the merge. Its state is adopted unless this region already had a part of that stream.
	switch theirs := rec.kind == wholeKey && rec.state != nil && !anyMade(all, t.Theirs, false); {
	case theirs && (k.value == nil || !anyMade(all, t.Own, true)):
		k.restoreStream(rec.state, all)
		return
	case k.value == nil:
		k.restoreStream(&keyspace.Stream{}, all)
	default:
		k.showEntries(before, all)
	}
	if !k.shows(keyspace.KindStream) { // The stream is too large for RESTORE.
		return
	}
	t.showGroups(k, all, rec)
	if s := k.value.Stream(); rec.state != nil && (s.LastID().Less(rec.state.LastID()) || s.Added() < rec.state.Added()) {
		last := slices.MaxFunc([]keyspace.StreamID{s.LastID(), s.TopID(), rec.state.LastID()}, keyspace.StreamID.Compare)
		k.run("XSETID", idWord(last), []byte("ENTRIESADDED"), number(max(s.Added(), rec.state.Added())))
	}
}

// restoreStream adds the entries in all to s, which must have none, and stores s in the key.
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

// showEntries adds, replaces and removes the stream entries that differ between before and now.
//
// XADD accepts only IDs above the stream's last one. Entries with other IDs are "late", and are
// inserted directly. A consumer group may already have passed the ID of a late entry that is new,
// and would never deliver it. keepLateUnread therefore makes it pending for a reserved consumer,
// whose entries XREADGROUP delivers first (groups.go).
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
		k.reload()
		k.keepLateUnread(passed)
	}
	k.removeEntries(gone)
}

// removeEntries removes existing entries, given in ID order. It uses XTRIM for those at the start
// of the stream, because consumer groups cannot compute their lag after XDEL.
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
