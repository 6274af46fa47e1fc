package fsm

import (
	"math"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/slots/hashslot"
)

// The effects on a stream with a home run elsewhere as they are. One that all regions write leaves deeds about its entries and groups, and about what these are
// done with (package converge). Most are read off the effects. Handlers add what those don't name, or can't be told from reading.

// sharedStream is a stream that all regions write, while a command does.
type sharedStream struct {
	deeds
	db  int
	key []byte
}

// shares returns a key as such a stream; false: it has one writer, or the command is another region's.
func (r Region) shares(db int, key []byte) (sharedStream, bool) {
	is := r.State().Merges() && !r.m.streaming && r.State().Homes.writer(key) == Everybody
	return sharedStream{deeds{r}, db, key}, is
}

// added says that a cell was written. That of the stream itself goes with it, and so stays beside a deletion elsewhere.
func (s sharedStream) added(name []byte) {
	s.did(s.db, s.key, converge.Put(keyspace.KindStream, nil, name))
}

func (s sharedStream) removed(id keyspace.StreamID) {
	s.did(s.db, s.key, converge.Put(keyspace.KindStream, cells.EntryName(id)))
}

// hears returns removed for a trimming.
func (s sharedStream) hears() func(keyspace.StreamID) { return s.removed }

// done says that a group is done with an entry.
func (s sharedStream) done(group []byte, id keyspace.StreamID) {
	s.did(s.db, s.key, converge.Done(group, id))
}

// ofEffect notes the deeds of an effect.
func (s sharedStream) ofEffect(cmd *Command, args [][]byte) {
	each := func(words [][]byte, visit func(keyspace.StreamID)) {
		for _, word := range words {
			if id, ok := strictStreamID(word); ok && !id.IsZero() {
				visit(id)
			}
		}
	}
	switch cmd.Name {
	case "XDEL":
		each(args[2:], s.removed)
	case "XACK":
		each(args[3:], func(id keyspace.StreamID) { s.done(args[2], id) })
	case "XSETID":
		s.did(s.db, s.key, converge.Recount())
	case "CREATE":
		s.added(cells.GroupName(args[3]))
	case "DESTROY":
		s.did(s.db, s.key, converge.Put(keyspace.KindStream, cells.GroupName(args[3])))
	}
}

// idsApart is how far apart the sequence numbers of a region are: the last two digits are its number.
const idsApart = 100

// ownID returns the first ID from one on that no other region gives an entry; 0-0 if there is none in its millisecond.
func (s sharedStream) ownID(id keyspace.StreamID) keyspace.StreamID {
	more := (uint64(s.State().Life.Region()) + idsApart - id.Seq%idsApart) % idsApart
	if id.Seq > math.MaxUint64-more {
		return keyspace.StreamID{}
	}
	return keyspace.StreamID{MS: id.MS, Seq: id.Seq + more}
}

// Insert implements converge.Host. Redis has no command for that, so replicas of its kind get the whole stream.
func (h marksHost) Insert(db int, key []byte, entries []keyspace.StreamItem) {
	m, slot := h.m, hashslot.Of(key)
	e := m.ks.DB(db).Find(slot, key)
	m.ks.Modify(db, slot, e)
	e.Stream().Insert(entries, &m.ks.Limits)
	m.ks.Settle()
	m.modified(db, key)
	m.notify('t', "xadd", db, key)
	if m.feed != nil && !m.feed.mute {
		whole := m.hold(db, key)
		m.feed.add(db, whole.op().Args...)
	}
}

// hasUnread reports whether a group has passed entries that it is still to read: see converge.Unread.
func (r Region) hasUnread(s *keyspace.Stream, g *keyspace.StreamGroup) (has bool) {
	if r.State() != nil {
		converge.EachUnread(s, g, func(keyspace.StreamID) bool {
			has = true
			return false
		})
	}
	return has
}

// unread is entries for those that a group has passed.
func (c delivery) unread(key []byte, s *keyspace.Stream, g *keyspace.StreamGroup, consumer *keyspace.StreamConsumer, n int64) int64 {
	if c.m.region.state == nil || consumer.Name() == converge.Unread {
		return n
	}
	var ids []keyspace.StreamID
	converge.EachUnread(s, g, func(id keyspace.StreamID) bool {
		ids = append(ids, id)
		return n+int64(len(ids)) != c.r.count
	})
	for _, id := range ids {
		s.Walk(id, id, false, func(e *keyspace.StreamEntry) bool {
			c.deliver(key, g, consumer, e)
			return false
		})
		if c.r.noAck && g.Ack(id) {
			c.propagate([]byte("XACK"), key, c.r.group, id.Append(nil))
		}
	}
	if keeper := g.Consumer([]byte(converge.Unread)); len(ids) > 0 && keeper.Pending() == 0 {
		g.DeleteConsumer(keeper)
		c.propagate([]byte("XGROUP"), []byte("DELCONSUMER"), key, c.r.group, []byte(converge.Unread))
	}
	return n + int64(len(ids))
}
