package converge

import (
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/planted"
)

// A consumer group is done with an entry that isn't above its last ID and isn't pending. What it is done with in one region it is in all: pieces name these
// entries, and of a copy the state says them. That only grows, and so needs no stamps. Who has an entry pending is each region's own matter.
//
// An entry that a group has passed without reading it, as it came late or others have acknowledged later ones, is pending for a consumer of its own, whose
// entries XREADGROUP gives out first. A last ID for each region would need a form in snapshots, and would fail for IDs that programs choose.

// Unread is the name of that consumer.
const Unread = "(unread)"

// EachUnread calls visit for these entries of a group in their order, until it returns false. It changes nothing meanwhile.
func EachUnread(s *keyspace.Stream, g *keyspace.StreamGroup, visit func(keyspace.StreamID) bool) {
	if c := g.Consumer([]byte(Unread)); c != nil && s.Len() > 0 {
		c.Each(s.FirstID(), func(id keyspace.StreamID) bool { return !s.Has(id) || visit(id) })
	}
}

// acks are entries that a group is done with, in their order.
type acks struct {
	group []byte
	ids   []keyspace.StreamID
}

func isDone(g *keyspace.StreamGroup, id keyspace.StreamID) bool {
	return g != nil && !g.LastID.Less(id) && g.Find(id) == nil
}

// acksOf returns what deeds name, as far as the groups are still done with it at the end of the entry.
func acksOf(s *keyspace.Stream, deeds []deed) (all []acks) {
	for _, d := range deeds {
		if len(d.words) == 0 {
			continue
		}
		if len(all) == 0 || string(all[len(all)-1].group) != string(d.words[0]) {
			all = append(all, acks{group: d.words[0]})
		}
		its, g := &all[len(all)-1], s.Group(d.words[0])
		for _, name := range d.words[1:] {
			if id, is := cells.EntryOf(name); is && isDone(g, id) {
				its.ids = append(its.ids, id)
			}
		}
	}
	return all
}

func (k *key) runGroup(command string, words ...[]byte) {
	k.Run(k.db, append([][]byte{[]byte("XGROUP"), []byte(command), k.name}, words...))
	k.look()
}

// pass has a group go on to an ID, which are so many entries more, and keep some that it hasn't read.
func (k *key) pass(g *keyspace.StreamGroup, to keyspace.StreamID, more int, unread []keyspace.StreamID) {
	name, read := []byte(g.Name()), g.Read
	if read != keyspace.UnknownRead {
		read += int64(more)
	} else if s := k.value.Stream(); g.LastID.Less(s.FirstID()) && s.MaxDeletedID().Less(s.FirstID()) {
		read = s.Added() - int64(s.Len()-more)
	}
	k.runGroup("SETID", name, idWord(to), []byte("ENTRIESREAD"), number(read))
	k.keepUnread(name, unread)
}

func (k *key) keepUnread(group []byte, ids []keyspace.StreamID) {
	if len(ids) > 0 && !planted.On(planted.LateEntryPassed) {
		k.run("XCLAIM", slices.Concat([][]byte{group, []byte(Unread), number(0)}, idWords(ids), [][]byte{[]byte("RETRYCOUNT"), number(0), []byte("FORCE"), []byte("JUSTID")})...)
	}
}

// cameLate has the groups keep new entries that they have passed.
func (k *key) cameLate(ids []keyspace.StreamID) {
	for _, g := range slices.Clone(k.value.Stream().Groups()) {
		n, _ := slices.BinarySearchFunc(ids, g.LastID, keyspace.StreamID.Compare)
		if n < len(ids) && ids[n] == g.LastID {
			n++
		}
		if n > 0 {
			k.pass(g, g.LastID, n, ids[:n])
		}
	}
}

// acknowledge has a group be done with entries.
func (k *key) acknowledge(a acks) {
	s := k.value.Stream()
	g := s.Group(a.group)
	ids := slices.DeleteFunc(slices.SortedFunc(slices.Values(a.ids), keyspace.StreamID.Compare), s.LastID().Less)
	if g == nil || len(ids) == 0 {
		return
	}
	pending := slices.DeleteFunc(slices.Clone(ids), func(id keyspace.StreamID) bool { return g.Find(id) == nil })
	if last := ids[len(ids)-1]; g.LastID.Less(last) {
		var unread []keyspace.StreamID
		next, _ := g.LastID.Next() // there is a higher one
		more := 0
		s.Walk(next, last, false, func(e *keyspace.StreamEntry) bool {
			if _, done := slices.BinarySearchFunc(ids, e.ID, keyspace.StreamID.Compare); !done {
				unread = append(unread, e.ID)
			}
			more++
			return true
		})
		k.pass(g, last, more, unread)
	}
	if len(pending) > 0 {
		k.run("XACK", append([][]byte{a.group}, idWords(pending)...)...)
	}
}

// forgetUnread drops what was trimmed before it was read here: in a region without consumers nothing else would.
func (k *key) forgetUnread() {
	s := k.value.Stream()
	for _, g := range slices.Clone(s.Groups()) {
		c := g.Consumer([]byte(Unread))
		if c == nil {
			continue
		}
		var gone []keyspace.StreamID
		c.Each(keyspace.StreamID{}, func(id keyspace.StreamID) bool {
			if s.Len() > 0 && !id.Less(s.FirstID()) {
				return false
			}
			gone = append(gone, id)
			return true
		})
		if len(gone) == c.Pending() {
			k.runGroup("DELCONSUMER", []byte(g.Name()), []byte(Unread))
		} else if len(gone) > 0 {
			k.run("XACK", append([][]byte{[]byte(g.Name())}, idWords(gone)...)...)
		}
	}
}

// showGroups has a stream whose entries are shown have the groups of its cells, and these be done with what they are in the state of a record.
func (t *taking) showGroups(k *key, all []cells.Cell, rec *record) {
	for i := range all {
		c := &all[i]
		name, is := cells.GroupOf(c.Name)
		if !is {
			continue
		}
		theirs := theirGroup{Meeting: t.Meeting, all: all}
		if rec.state != nil && slices.ContainsFunc(cellIn(rec.Cells, c.Name).Versions, func(v cells.Version) bool { // else it was made anew here since
			return slices.ContainsFunc(c.Versions, func(left cells.Version) bool { return left.Made == v.Made })
		}) {
			theirs.StreamGroup = rec.state.Group(name)
		}
		own := k.value.Stream().Group(name)
		if own != nil && !anyMade(all[i:i+1], t.Own, true) {
			k.runGroup("DESTROY", name)
			own = nil
		}
		switch {
		case len(c.Versions) == 0:
		case own == nil && theirs.StreamGroup == nil:
			k.runGroup("CREATE", name, number(0))
		case own == nil:
			k.beginGroup(name, theirs)
		case theirs.StreamGroup != nil:
			k.acknowledge(acks{name, theirs.beyond(k.value.Stream(), own)})
		}
	}
}

// theirGroup is a group as another region has it.
type theirGroup struct {
	*keyspace.StreamGroup
	cells.Meeting
	all []cells.Cell // of the stream, merged
}

// isDone reports whether it is done with an entry, which it can't be with one that hadn't arrived there.
func (g theirGroup) isDone(id keyspace.StreamID) bool {
	c := cellIn(g.all, cells.EntryName(id))
	return isDone(g.StreamGroup, id) && (len(c.Versions) == 0 || anyMade([]cells.Cell{*c}, g.Theirs, true))
}

// beyond returns the entries that it is done with, and the group here isn't.
func (g theirGroup) beyond(s *keyspace.Stream, own *keyspace.StreamGroup) (ids []keyspace.StreamID) {
	note := func(id keyspace.StreamID) bool {
		if g.isDone(id) {
			ids = append(ids, id)
		}
		return true
	}
	own.Each(keyspace.StreamID{}, g.LastID, nil, func(id keyspace.StreamID, _ *keyspace.StreamPending) bool { return note(id) })
	if next, ok := own.LastID.Next(); ok {
		s.Walk(next, g.LastID, false, func(e *keyspace.StreamEntry) bool { return note(e.ID) })
	}
	return ids
}

// beginGroup makes a group that is done with what another region's is.
func (k *key) beginGroup(name []byte, theirs theirGroup) {
	var unread []keyspace.StreamID
	var done keyspace.StreamID // the last one, which has so many of those in front of it
	passed, last, read := 0, theirs.LastID, theirs.Read
	k.value.Stream().Walk(keyspace.StreamID{}, last, false, func(e *keyspace.StreamEntry) bool {
		if theirs.isDone(e.ID) {
			done, passed = e.ID, len(unread)
		} else if unread = append(unread, e.ID); theirs.Find(e.ID) == nil {
			read++ // it hadn't arrived there
		}
		return true
	})
	if passed < len(unread) {
		last, read = done, read-int64(len(unread)-passed)
	}
	if theirs.Read == keyspace.UnknownRead || read < 0 {
		read = keyspace.UnknownRead
	}
	k.runGroup("CREATE", name, idWord(last), []byte("ENTRIESREAD"), number(read))
	k.keepUnread(name, unread[:passed])
}
