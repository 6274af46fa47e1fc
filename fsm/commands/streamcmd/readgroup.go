package streamcmd

import (
	"cmp"
	"math"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// xreadgroup implements XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [CLAIM
// min-idle-time] [NOACK] STREAMS key [key ...] id [id ...]. Reply: as for XREAD, but a consumer's
// history is included even if it is empty.
//
// Source: Redis 8.4 docs for XREADGROUP.
func xreadgroup(c *call.WriteCall) {
	r, errText := parseStreamRead(c.Args, true)
	if c.InScript() && r.mayBlock {
		errText = errScriptBlock(c.Args)
	}
	if errText != "" {
		c.Error(errText)
		return
	}
	if r.resolve(&c.ReadCall, func(key []byte) (*keyspace.Stream, bool) { return takeStream(c, key) }) && !(delivery{c, &r}).streams() && !awaitStreams(&c.ReadCall, &r) {
		c.NullArray()
	}
}

// delivery is one run of XREADGROUP.
type delivery struct {
	*call.WriteCall
	r *streamRead
}

// streams delivers entries from all streams and writes the reply. It writes nothing and returns
// false if no stream has a result.
func (c delivery) streams() bool {
	r := c.r
	c.PropagateNothing()
	mark, served := c.Mark(), 0
	for i, s := range r.streams {
		g, after := r.groups[i], r.after[i]
		history, fresh := after != newEntries, c.fresh(r.keys[i], s, g)
		var consumer *keyspace.StreamConsumer
		// From rules.StreamConsumers on, the consumer is registered even if it receives nothing.
		if history || fresh || c.Rules().Has(rules.StreamConsumers) {
			consumer = ensureConsumer(c.WriteCall, g, r.keys[i], r.consumer, r.noAck || history || !fresh)
		}
		switch {
		case history:
		case r.claims:
			if c.claimed(i, consumer) {
				served++
			}
			continue
		case !fresh:
			// Only the reply may depend on whether the command has blocked.
			if addedWhileBlocked(&c.ReadCall, s, g.LastID) {
				served++
				streamHead(&c.Request, r.keys[i])
				c.Array(0)
			}
			continue
		}
		served++
		streamHead(&c.Request, r.keys[i])
		if history {
			start, _ := after.Next()
			c.history(r.keys[i], s, g, consumer, start)
		} else {
			mark := c.Mark()
			c.InsertArray(mark, int(c.entries(r.keys[i], s, g, consumer, 0)))
			propagateGroupID(c.WriteCall, r.keys[i], g)
		}
		changedQuietly(c.WriteCall, r.keys[i])
	}
	if served == 0 {
		return false
	}
	insertStreams(&c.Request, mark, served)
	return true
}

// fresh reports whether a group has entries to read.
func (c delivery) fresh(key []byte, s *keyspace.Stream, g *keyspace.StreamGroup) bool {
	if s.Len() > 0 && g.LastID.Less(s.TopID()) || hasUnread(c.Regions(), s, g) {
		return true
	}
	_, gap := captureGap(&c.ReadCall, key, s, g.LastID)
	return gap && s.Added() > 0
}

// ensureConsumer returns a consumer and updates its seen time, creating it if necessary. propagate
// says whether to propagate the creation, which is unnecessary if a propagated claim will imply it.
func ensureConsumer(c *call.WriteCall, g *keyspace.StreamGroup, key, name []byte, propagate bool) *keyspace.StreamConsumer {
	consumer := g.ModifyConsumer(name)
	if consumer == nil {
		changedQuietly(c, key)
		c.Notify('t', "xgroup-createconsumer", key)
		consumer = createConsumer(c, g, name)
		if propagate {
			propagateConsumer(c, g, key, name)
		}
		return consumer
	}
	consumer.Seen = c.Clock()
	if !c.Rules().Has(rules.StreamConsumers) {
		consumer.Active = c.Clock()
	}
	c.ModifiedIn(c.DB, key, call.UncountedChange)
	return consumer
}

// propagateConsumer propagates the creation of a consumer.
func propagateConsumer(c *call.WriteCall, g *keyspace.StreamGroup, key, name []byte) {
	if c.Propagating() {
		c.Propagate([]byte("XGROUP"), []byte("CREATECONSUMER"), key, []byte(g.Name()), name)
	}
}

// createConsumer creates a consumer, or returns nil if it exists. Below rules.StreamConsumers, its
// active time always equals its seen time.
func createConsumer(c *call.WriteCall, g *keyspace.StreamGroup, name []byte) *keyspace.StreamConsumer {
	consumer := g.CreateConsumer(name, c.Clock())
	if consumer != nil && !c.Rules().Has(rules.StreamConsumers) {
		consumer.Active = c.Clock()
	}
	return consumer
}

// claimed serves stream i for the ID ">" with CLAIM. It delivers the idle pending entries of any
// consumer first, and then new entries. It returns false if there are neither.
func (c delivery) claimed(i int, consumer *keyspace.StreamConsumer) bool {
	r := c.r
	key, s, g := r.keys[i], r.streams[i], r.groups[i]
	c.Scanned(min(int64(g.Pending()), int64(s.MemUsage()/64)))
	var idle []keyspace.StreamID
	if c.IsCapture(key) { // A trimmed entry is delivered as a reset.
		idle = g.Idle(c.Clock()-r.minIdle, c.Clock(), r.count, func(keyspace.StreamID) bool { return true })
	} else {
		idle = s.Idle(g, c.Clock()-r.minIdle, c.Clock(), r.count)
	}
	fresh := c.fresh(key, s, g)
	if len(idle) == 0 && !fresh {
		return false
	}
	streamHead(&c.Request, key)
	mark, n := c.Mark(), int64(len(idle))
	for _, id := range idle {
		p := g.Assign(id, consumer)
		holderOf(&c.ReadCall, key, s, id).Walk(id, id, false, func(e *keyspace.StreamEntry) bool {
			replyDelivered(&c.Request, e, max(c.Clock()-p.Time, 0), p.Count)
			return false
		})
		p.Time, consumer.Active = c.Clock(), c.Clock()
		p.Count++
		propagateClaim(c.WriteCall, key, g, consumer.Name(), id, p)
	}
	if fresh && (r.count == 0 || n < r.count) {
		n = c.entries(key, s, g, consumer, n)
		propagateGroupID(c.WriteCall, key, g)
	}
	c.InsertArray(mark, int(n))
	changedQuietly(c.WriteCall, key)
	return true
}

// entries delivers the entries that the group has not read. n is the number of this stream's
// entries that are already in the reply. It returns the new total.
func (c delivery) entries(key []byte, s *keyspace.Stream, g *keyspace.StreamGroup, consumer *keyspace.StreamConsumer, n int64) int64 {
	r, advance := c.r, s.Advance70
	if c.Rules().Has(rules.StreamConsumers) {
		advance = s.Advance
	}
	if n += c.gap(key, s, g, consumer); n > 0 && n == r.count {
		return n
	}
	start, more := g.LastID.Next()
	if n = c.unread(key, s, g, consumer, n); !more || n > 0 && n == r.count {
		return n
	}
	shared, shares := sharedStreamAt(c.WriteCall, key)
	s.Walk(start, keyspace.MaxStreamID, false, func(e *keyspace.StreamEntry) bool {
		advance(g, e.ID)
		if c.deliver(key, g, consumer, e); shares && r.noAck {
			shared.done(r.group, e.ID)
		}
		n++
		return n != r.count
	})
	return n
}

// deliver adds an entry to the reply. Without NOACK, the entry becomes pending for the consumer,
// even if it had another owner.
func (c delivery) deliver(key []byte, g *keyspace.StreamGroup, consumer *keyspace.StreamConsumer, e *keyspace.StreamEntry) {
	if c.r.claims {
		replyDelivered(&c.Request, e, 0, 0)
	} else {
		replyEntry(&c.Request, e)
	}
	if !c.r.noAck {
		p := g.Assign(e.ID, consumer)
		p.Time, p.Count, consumer.Active = c.Clock(), 1, c.Clock()
		propagateClaim(c.WriteCall, key, g, consumer.Name(), e.ID, p)
	}
}

// history redelivers the consumer's pending entries, beginning at start. A deleted entry has null
// in place of its fields.
func (c delivery) history(key []byte, s *keyspace.Stream, g *keyspace.StreamGroup, consumer *keyspace.StreamConsumer, start keyspace.StreamID) {
	mark, n := c.Mark(), int64(0)
	consumer.Each(start, func(id keyspace.StreamID) bool {
		if replyOne(&c.Request, holderOf(&c.ReadCall, key, s, id), id) {
			p := g.Assign(id, consumer)
			p.Time = c.Clock()
			p.Count++
		} else {
			c.Array(2)
			replyID(&c.Request, id)
			c.NullArray()
		}
		n++
		return n != c.r.count
	})
	c.InsertArray(mark, int(n))
}

const (
	// fewEntries is the count up to which a command's pending entries need no estimate.
	fewEntries = 1000
	// pendingBytes is the memory for a pending entry.
	pendingBytes = 128
)

// mayDeliverMany implements call.Command.MayNeed for XREADGROUP.
func mayDeliverMany(args [][]byte) bool {
	r, errText := parseStreamRead(args, true)
	return errText == "" && (!r.noAck || r.claims) && (r.count == 0 || r.count > fewEntries/int64(max(len(r.keys), 1)))
}

// deliveryLevel implements call.Command.EstimatedFrom. Earlier levels ignore the number of streams,
// and claims with NOACK.
func deliveryLevel(args [][]byte) rules.Level {
	if r, _ := parseStreamRead(args, true); !r.noAck && (r.count == 0 || r.count > fewEntries) {
		return rules.First
	}
	return rules.CountedMemory
}

// deliveryBytes implements call.Command.Allocates for XREADGROUP. A pending entry can be several times
// as large as the entry itself. CLAIM needs about as much for each entry that is pending already.
func deliveryBytes(c *call.ReadCall, _ *call.Command) (bytes int64) {
	r, _ := parseStreamRead(c.Args, true)
	for i, key := range r.keys {
		e := c.Peek(key)
		if e == nil || e.Kind() != keyspace.KindStream || string(r.ids[i]) != ">" {
			continue
		}
		if g, n := e.Stream().Group(r.group), int64(0); g != nil {
			e.Stream().Walk(g.LastID, keyspace.MaxStreamID, false, func(*keyspace.StreamEntry) bool {
				n++
				return n != r.count
			})
			if r.claims && c.Level().Has(rules.CountedMemory) {
				n = min(n+int64(g.Pending()), cmp.Or(r.count, math.MaxInt64))
			}
			bytes += n * pendingBytes
		}
	}
	return bytes
}
