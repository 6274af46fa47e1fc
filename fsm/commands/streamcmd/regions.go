package streamcmd

import (
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
)

// In an active-active database, a stream that only one region writes is replicated by repeating its
// commands. A stream that all regions write is merged instead, so its commands must record which
// entries and groups they change, and which entries a group has finished with (package converge).
// Most records are derived from the propagated command. Handlers add those that it does not show.

// sharedStream records the mutations of a stream that all regions write.
type sharedStream struct {
	to interface {
		Record(key []byte, mutation converge.Deed)
	}
	key []byte
}

// sharedStreamAt returns the stream at key. It returns false if the stream has a single writer, or
// if the command comes from another region.
func sharedStreamAt(c *call.WriteCall, key []byte) (sharedStream, bool) {
	return sharedStream{c, key}, c.Regions().Shares(key)
}

// added records that a CRDT element was written. It includes the element of the stream itself, so
// that the stream survives a concurrent deletion in another region.
func (s sharedStream) added(name []byte) {
	s.to.Record(s.key, converge.Put(keyspace.KindStream, nil, name))
}

func (s sharedStream) removed(id keyspace.StreamID) {
	s.to.Record(s.key, converge.Put(keyspace.KindStream, cells.EntryName(id)))
}

// done records that a group has finished with an entry.
func (s sharedStream) done(group []byte, id keyspace.StreamID) {
	s.to.Record(s.key, converge.Done(group, id))
}

// regionSeqStride is the distance between the sequence numbers that one region generates. Their
// last two decimal digits are the region's number.
const regionSeqStride = 100

// regionalID returns the first ID at or after id that only this region can generate, or 0-0 if none
// is left in that millisecond.
func regionalID(c *call.WriteCall, id keyspace.StreamID) keyspace.StreamID {
	more := (uint64(c.Regions().Number()) + regionSeqStride - id.Seq%regionSeqStride) % regionSeqStride
	if id.Seq > math.MaxUint64-more {
		return keyspace.StreamID{}
	}
	return keyspace.StreamID{MS: id.MS, Seq: id.Seq + more}
}

// hasUnread reports whether a group's last ID has passed entries that it has not read. See
// converge.Unread.
func hasUnread(r call.Regions, s *keyspace.Stream, g *keyspace.StreamGroup) (has bool) {
	if r.Configured() {
		converge.EachUnread(s, g, func(keyspace.StreamID) bool {
			has = true
			return false
		})
	}
	return has
}

// unread is like entries, for the unread entries that the group's last ID has already passed.
func (c delivery) unread(key []byte, s *keyspace.Stream, g *keyspace.StreamGroup, consumer *keyspace.StreamConsumer, n int64) int64 {
	if !c.Regions().Configured() || consumer.Name() == converge.Unread {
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
			c.Propagate([]byte("XACK"), key, c.r.group, id.Append(nil))
		}
	}
	if keeper := g.Consumer([]byte(converge.Unread)); len(ids) > 0 && keeper.Pending() == 0 {
		g.DeleteConsumer(keeper)
		c.Propagate([]byte("XGROUP"), []byte("DELCONSUMER"), key, c.r.group, []byte(converge.Unread))
	}
	return n + int64(len(ids))
}

// eachID calls visit for each argument that is a valid entry ID.
func eachID(args [][]byte, visit func(keyspace.StreamID)) {
	for _, arg := range args {
		if id, ok := strictStreamID(arg); ok && !id.IsZero() {
			visit(id)
		}
	}
}

// xdelMutations records the entries that XDEL names.
func xdelMutations(e call.Effect, args [][]byte) {
	eachID(args[2:], sharedStream{e, args[1]}.removed)
}

// xackMutations records the entries that XACK names.
func xackMutations(e call.Effect, args [][]byte) {
	eachID(args[3:], func(id keyspace.StreamID) { sharedStream{e, args[1]}.done(args[2], id) })
}

// xsetidMutations records that the stream's counters were set.
func xsetidMutations(e call.Effect, args [][]byte) {
	e.Record(args[1], converge.Recount())
}

// xgroupCreateMutations records the new group.
func xgroupCreateMutations(e call.Effect, args [][]byte) {
	sharedStream{e, args[2]}.added(cells.GroupName(args[3]))
}

// xgroupDestroyMutations records the deleted group.
func xgroupDestroyMutations(e call.Effect, args [][]byte) {
	e.Record(args[2], converge.Put(keyspace.KindStream, cells.GroupName(args[3])))
}
