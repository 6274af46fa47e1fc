package streamcmd

import (
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

const errNumIDs = "ERR Number of IDs must be a positive integer"

// The policies for deleting an entry that a consumer group still refers to. A group refers to the
// entries that are pending in it, and to those that it has not read.
const (
	keepReferences   = "KEEPREF" // Delete the entry, but leave it pending.
	deleteReferences = "DELREF"  // Also remove it from all pending lists.
	onlyAcknowledged = "ACKED"   // Keep the entry while any group refers to it.
)

// referencePolicy parses KEEPREF, DELREF or ACKED.
func referencePolicy(arg []byte) (keyspace.StreamReferences, bool) {
	switch {
	case call.IsWord(arg, keepReferences):
		return keyspace.KeepReferences, true
	case call.IsWord(arg, deleteReferences):
		return keyspace.DeleteReferences, true
	case call.IsWord(arg, onlyAcknowledged):
		return keyspace.OnlyAcknowledged, true
	}
	return 0, false
}

func isReferencePolicy(arg []byte) bool {
	_, is := referencePolicy(arg)
	return is
}

// Replies of XDELEX and XACKDEL for each ID.
const (
	entryMissing = -1
	entryDeleted = 1
	entryStays   = 2 // a group still refers to it
)

// policyAndIDs parses [KEEPREF | DELREF | ACKED] IDS numids id [id ...] starting at argument i, or
// writes the error. The policy may also follow the IDs.
func policyAndIDs(c *call.Request, i int) (p keyspace.StreamReferences, ids []keyspace.StreamID, ok bool) {
	given, from, to := false, 0, 0
	for ; i < len(c.Args); i++ {
		if policy, is := referencePolicy(c.Args[i]); is && !given {
			p, given = policy, true
			continue
		}
		if !call.IsWord(c.Args[i], "IDS") || from > 0 {
			c.Error(call.ErrSyntax)
			return p, nil, false
		}
		n := int64(0)
		if i+1 < len(c.Args) {
			n, ok = keyspace.ParseInt(c.Args[i+1])
		}
		switch {
		case !ok || n <= 0:
			c.Error(errNumIDs)
			return p, nil, false
		case n > int64(len(c.Args)-i-2):
			c.Error(call.ErrSyntax)
			return p, nil, false
		}
		from = i + 2
		to = from + int(n)
		i = to - 1
	}
	if from == 0 {
		c.Error(call.ErrSyntax)
		return p, nil, false
	}
	for _, arg := range c.Args[from:to] {
		id, ok := strictStreamID(arg)
		if !ok {
			c.Error(errStreamID)
			return p, nil, false
		}
		ids = append(ids, id)
	}
	return p, ids, true
}

// xdelex implements XDELEX key [KEEPREF | DELREF | ACKED] IDS numids id [id ...]. Reply: for each
// ID 1 if the entry was removed, 2 if a group still refers to it, -1 if there is none.
//
// Source: Redis 8.2 docs for XDELEX, and xdelexCommand of Valkey 9.2.
func xdelex(c *call.WriteCall) {
	s, ok := modifyStream(c, c.Args[1])
	if !ok {
		return
	}
	policy, ids, ok := policyAndIDs(&c.Request, 2)
	if !ok {
		return
	}
	entryDeletion{c, s, policy}.entries(nil, ids)
}

// xackdel implements XACKDEL key group [KEEPREF | DELREF | ACKED] IDS numids id [id ...]. Reply: as
// for XDELEX, with -1 for an entry that is not pending in the group.
//
// Source: Redis 8.2 docs for XACKDEL, and xackdelCommand of Valkey 9.2.
func xackdel(c *call.WriteCall) {
	s, ok := modifyStream(c, c.Args[1])
	if !ok {
		return
	}
	policy, ids, ok := policyAndIDs(&c.Request, 3)
	if !ok {
		return
	}
	var g *keyspace.StreamGroup
	if s != nil {
		g = s.ModifyGroup(c.Args[2])
	}
	if g == nil {
		s = nil // Delete nothing if the group is missing.
	}
	entryDeletion{c, s, policy}.entries(g, ids)
}

// entryDeletion deletes stream entries according to a policy. s is nil if the stream is missing.
type entryDeletion struct {
	*call.WriteCall
	s      *keyspace.Stream
	policy keyspace.StreamReferences
}

// entries deletes entries and writes the reply. If g is not nil, it first acknowledges them in g.
func (c entryDeletion) entries(g *keyspace.StreamGroup, ids []keyspace.StreamID) {
	c.Array(len(ids))
	if c.s == nil {
		for range ids {
			c.Int(entryMissing)
		}
		return
	}
	c.PropagateNothing()
	key := c.Args[1]
	var deleted []keyspace.StreamID
	acked := 0
	for _, id := range ids {
		if g != nil {
			if !g.Ack(id) {
				c.Int(entryMissing)
				continue
			}
			acked++
			c.propagateAck(g, id)
		}
		if c.policy == keyspace.OnlyAcknowledged && c.s.Referred(id) {
			c.Int(entryStays)
			continue
		}
		if c.policy == keyspace.DeleteReferences {
			acked += c.references(id)
		}
		gone := c.s.Delete(id)
		if gone {
			deleted = append(deleted, id)
		}
		if gone || g != nil {
			c.Int(entryDeleted)
		} else {
			c.Int(entryMissing)
		}
	}
	if len(deleted)+acked == 0 {
		return
	}
	c.Modified(key)
	c.AddChanges(len(deleted) + acked - 1)
	if len(deleted) > 0 {
		c.Notify('t', "xdel", key)
		c.propagateDeleted(deleted)
	}
}

// references removes an entry from all pending lists, and returns how many contained it.
func (c entryDeletion) references(id keyspace.StreamID) (were int) {
	for _, g := range c.s.DeleteReferences(id) {
		were++
		c.propagateAck(g, id)
	}
	return were
}

// propagateAck propagates an XACK of one entry.
func (c entryDeletion) propagateAck(g *keyspace.StreamGroup, id keyspace.StreamID) {
	if c.Propagating() {
		c.Propagate([]byte("XACK"), c.Args[1], []byte(g.Name()), id.Append(nil))
	}
}

// propagateDeleted propagates an XDEL of the entries.
func (c entryDeletion) propagateDeleted(ids []keyspace.StreamID) {
	if !c.Propagating() {
		return
	}
	args := [][]byte{[]byte("XDEL"), c.Args[1]}
	for _, id := range ids {
		args = append(args, id.Append(nil))
	}
	c.Propagate(args...)
}

// trim trims the stream for XADD or XTRIM with a policy, and returns the number of deleted entries.
func (c entryDeletion) trim(t keyspace.StreamTrim) (removed int64) {
	t.Searched = c.Scanned
	if c.policy == keyspace.KeepReferences {
		removed = c.s.Trim(t)
	} else {
		var ids []keyspace.StreamID // Deleted entries, which with ACKED need not be contiguous.
		removed = c.s.TrimReferred(t, func(id keyspace.StreamID) {
			if c.policy == keyspace.DeleteReferences {
				c.references(id)
			} else if c.Propagating() {
				ids = append(ids, id)
			}
		})
		if len(ids) > 0 {
			c.propagateDeleted(ids)
			return removed
		}
	}
	if removed > 0 && c.Propagating() {
		c.Propagate([]byte("XTRIM"), c.Args[1], []byte("MAXLEN"), []byte("="), strconv.AppendInt(nil, int64(c.s.Len()), 10))
	}
	return removed
}
