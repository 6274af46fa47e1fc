package streamcmd

import (
	"strconv"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
)

const errNumIDs = "ERR Number of IDs must be a positive integer"

// What deleting an entry does about the consumer groups that refer to it: one that hasn't read it yet, or has it pending.
const (
	keepReferences   = "KEEPREF" // they keep it pending
	deleteReferences = "DELREF"  // it is no longer pending
	onlyAcknowledged = "ACKED"   // it stays as long as there is one
)

// referencePolicy returns which of the three an argument is.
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

// policyAndIDs parses [KEEPREF | DELREF | ACKED] IDS numids id [id ...] from argument i on, the policy in front of the IDs or behind
// them, or writes the error.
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

// xdelex implements XDELEX key [KEEPREF | DELREF | ACKED] IDS numids id [id ...]. Reply: for each ID 1 if the entry
// was removed, 2 if a group still refers to it, -1 if there is none.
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

// xackdel implements XACKDEL key group [KEEPREF | DELREF | ACKED] IDS numids id [id ...]. Reply: like XDELEX's, with -1 for
// what isn't pending in the group.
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
		s = nil // nothing is deleted for a group that isn't there
	}
	entryDeletion{c, s, policy}.entries(g, ids)
}

// entryDeletion deletes entries of a stream, nil for none, by one of the policies.
type entryDeletion struct {
	*call.WriteCall
	s      *keyspace.Stream
	policy keyspace.StreamReferences
}

// entries deletes entries, which the group, if there is one, acknowledges first.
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

// references makes an entry no longer pending in any group, and returns in how many it was.
func (c entryDeletion) references(id keyspace.StreamID) (were int) {
	for _, g := range c.s.DeleteReferences(id) {
		were++
		c.propagateAck(g, id)
	}
	return were
}

// propagateAck notes that an entry isn't pending in a group any more.
func (c entryDeletion) propagateAck(g *keyspace.StreamGroup, id keyspace.StreamID) {
	if c.Propagating() {
		c.Propagate([]byte("XACK"), c.Args[1], []byte(g.Name()), id.Append(nil))
	}
}

// propagateDeleted notes that entries are gone.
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

// trim trims the stream for XADD or XTRIM with a policy, and returns how many entries are gone.
func (c entryDeletion) trim(t keyspace.StreamTrim) (removed int64) {
	if c.policy == keyspace.KeepReferences {
		removed = c.s.Trim(t)
	} else {
		var ids []keyspace.StreamID // that are gone out of the middle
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
