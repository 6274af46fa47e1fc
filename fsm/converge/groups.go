package converge

import (
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
)

// This file replicates the progress of stream consumer groups between the regions of an
// active-active database, so that a region does not deliver an entry once it knows that another has
// processed it.
//
// A group is "done" with an entry that is neither above its last delivered ID nor pending. An entry
// that is done in one region becomes done in all. A delta, which replicates one log entry's
// changes, lists such entries. A full copy of a slot implies them in the state of the stream's
// groups. The set only grows, so it needs no timestamps. Which consumer has an entry pending is
// local to each region.
//
// Whether a group or an entry exists is merged separately, as a CRDT element (cells.Cell). An
// element has a version for each surviving write that created it, and none once it is deleted. The
// version vectors Own and Theirs tell which writes this region and the other had seen.
//
// A group's last ID can pass an entry that it has not delivered, if the entry arrives late or
// another region acknowledges later ones. Such an entry becomes pending for a reserved consumer,
// whose entries XREADGROUP delivers first. The alternative, a last ID per region, would need a new
// snapshot format and would fail for IDs that clients choose.

// Unread is the name of the reserved consumer that holds skipped entries.
const Unread = "(unread)"

// EachUnread calls visit for the group's skipped entries in ID order, until it returns false. visit
// must not modify the stream.
func EachUnread(s *keyspace.Stream, g *keyspace.StreamGroup, visit func(keyspace.StreamID) bool) {
	if c := g.Consumer([]byte(Unread)); c != nil && s.Len() > 0 {
		c.Each(s.FirstID(), func(id keyspace.StreamID) bool { return !s.Has(id) || visit(id) })
	}
}

// acks lists entries that a consumer group is done with.
type acks struct {
	group []byte
	ids   []keyspace.StreamID
}

func isDone(g *keyspace.StreamGroup, id keyspace.StreamID) bool {
	return g != nil && !g.LastID.Less(id) && g.Find(id) == nil
}

// acksOf returns the acknowledgements for a log entry's delta. Each of deeds names a group and
// stream entries that a command has finished with. Only those count that the group is still done
// with at the end of the log entry.
func acksOf(s *keyspace.Stream, deeds []mutation) (all []acks) {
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
	k.reload()
}

// advanceGroup sets the group's last ID, adds more to its count of entries read, and assigns the
// entries in unread to the Unread consumer.
func (k *key) advanceGroup(g *keyspace.StreamGroup, to keyspace.StreamID, more int, unread []keyspace.StreamID) {
	name, read := []byte(g.Name()), g.Read
	if read != keyspace.UnknownRead {
		read += int64(more)
	} else if s := k.value.Stream(); g.LastID.Less(s.FirstID()) && s.MaxDeletedID().Less(s.FirstID()) {
		// The count was unknown, but can be derived: the group was before the first entry, and
		// entries were removed only from the front.
		read = s.Added() - int64(s.Len()-more)
	}
	k.runGroup("SETID", name, idWord(to), []byte("ENTRIESREAD"), number(read))
	k.keepUnread(name, unread)
}

// keepUnread makes entries pending for the group's Unread consumer, with no deliveries counted.
func (k *key) keepUnread(group []byte, ids []keyspace.StreamID) {
	if len(ids) > 0 {
		k.run("XCLAIM", slices.Concat([][]byte{group, []byte(Unread), number(0)}, idWords(ids), [][]byte{[]byte("RETRYCOUNT"), number(0), []byte("FORCE"), []byte("JUSTID")})...)
	}
}

// keepLateUnread assigns newly inserted entries to the Unread consumer of each group whose last ID
// has already passed them. ids must be sorted.
func (k *key) keepLateUnread(ids []keyspace.StreamID) {
	for _, g := range slices.Clone(k.value.Stream().Groups()) {
		n, _ := slices.BinarySearchFunc(ids, g.LastID, keyspace.StreamID.Compare)
		if n < len(ids) && ids[n] == g.LastID {
			n++
		}
		if n > 0 {
			k.advanceGroup(g, g.LastID, n, ids[:n])
		}
	}
}

// acknowledge applies another region's acknowledgements to the local group.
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
		next, _ := g.LastID.Next() // Cannot overflow, because last is higher.
		more := 0
		s.Walk(next, last, false, func(e *keyspace.StreamEntry) bool {
			if _, done := slices.BinarySearchFunc(ids, e.ID, keyspace.StreamID.Compare); !done {
				unread = append(unread, e.ID)
			}
			more++
			return true
		})
		k.advanceGroup(g, last, more, unread)
	}
	if len(pending) > 0 {
		k.run("XACK", append([][]byte{a.group}, idWords(pending)...)...)
	}
}

// forgetUnread removes trimmed entries from the Unread consumers. They would otherwise accumulate
// in a region where no client reads the group.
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

// showGroups creates and destroys consumer groups to match the merged elements, and applies the
// remote groups' progress from rec.state. The stream's entries must already be up to date.
func (t *merger) showGroups(k *key, all []cells.Cell, rec *record) {
	for i := range all {
		c := &all[i]
		name, is := cells.GroupOf(c.Name)
		if !is {
			continue
		}
		theirs := remoteGroup{Meeting: t.Meeting, all: all}
		// Ignore the remote progress if the group has since been recreated in this region.
		if rec.state != nil && slices.ContainsFunc(cellIn(rec.Cells, c.Name).Versions, func(v cells.Version) bool {
			return slices.ContainsFunc(c.Versions, func(left cells.Version) bool { return left.Made == v.Made })
		}) {
			theirs.StreamGroup = rec.state.Group(name)
		}
		own := k.value.Stream().Group(name)
		// If no creation that this region knew has survived, another region has destroyed the local
		// group. Any remaining version is a new group of the same name.
		if own != nil && !anyMade(all[i:i+1], t.Own, true) {
			k.runGroup("DESTROY", name)
			own = nil
		}
		switch {
		case len(c.Versions) == 0:
		case own == nil && theirs.StreamGroup == nil:
			k.runGroup("CREATE", name, number(0))
		case own == nil:
			k.createGroup(name, theirs)
		case theirs.StreamGroup != nil:
			k.acknowledge(acks{name, theirs.beyond(k.value.Stream(), own)})
		}
	}
}

// remoteGroup is another region's state of a consumer group.
type remoteGroup struct {
	*keyspace.StreamGroup
	cells.Meeting
	all []cells.Cell // The stream's elements after the merge.
}

// isDone reports whether the remote group is done with an entry. That requires its region to have
// received the entry, unless the entry has been deleted.
func (g remoteGroup) isDone(id keyspace.StreamID) bool {
	c := cellIn(g.all, cells.EntryName(id))
	return isDone(g.StreamGroup, id) && (len(c.Versions) == 0 || anyMade([]cells.Cell{*c}, g.Theirs, true))
}

// beyond returns the entries that the remote group is done with and the local group is not.
func (g remoteGroup) beyond(s *keyspace.Stream, own *keyspace.StreamGroup) (ids []keyspace.StreamID) {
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

// createGroup creates a local group that is done with the same entries as the remote one.
func (k *key) createGroup(name []byte, theirs remoteGroup) {
	var unread []keyspace.StreamID
	var done keyspace.StreamID // The last done entry. unread[:passed] precede it.
	passed, last, read := 0, theirs.LastID, theirs.Read
	k.value.Stream().Walk(keyspace.StreamID{}, last, false, func(e *keyspace.StreamEntry) bool {
		if theirs.isDone(e.ID) {
			done, passed = e.ID, len(unread)
		} else if unread = append(unread, e.ID); theirs.Find(e.ID) == nil {
			read++ // The remote region had not received this entry.
		}
		return true
	})
	// The entries after the last done one need no Unread consumer. The group stops before them, and
	// delivers them normally.
	if passed < len(unread) {
		last, read = done, read-int64(len(unread)-passed)
	}
	if theirs.Read == keyspace.UnknownRead || read < 0 {
		read = keyspace.UnknownRead
	}
	k.runGroup("CREATE", name, idWord(last), []byte("ENTRIESREAD"), number(read))
	k.keepUnread(name, unread[:passed])
}
