package streamcmd

import (
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// xpending implements XPENDING key group [[IDLE min-idle-time] start end count [consumer]]. Reply:
// the number of pending entries, the first and last ID, and the count for each consumer. With a
// range, the reply lists each entry's ID, consumer, idle time in milliseconds and delivery count.
//
// Source: Redis 7.0 docs for XPENDING.
func xpending(c *call.ReadCall) {
	if len(c.Args) != 3 && (len(c.Args) < 6 || len(c.Args) > 9) {
		c.Error(call.ErrSyntax)
		return
	}
	q := pendingQuery{}
	if len(c.Args) > 3 && !pendingArgs(&c.Request, &q) {
		return
	}
	s, ok := findStream(c, c.Args[1])
	if !ok {
		return
	}
	var g *keyspace.StreamGroup
	if s != nil {
		g = s.Group(c.Args[2])
	}
	switch {
	case g == nil:
		errNoGroup(&c.Request, c.Args[1], c.Args[2], "")
	case len(c.Args) == 3:
		replyPendingSummary(&c.Request, g)
	default:
		if call.IsWord(c.Args[3], "IDLE") {
			c.Scanned(int64(g.Pending()))
		}
		replyPending(c, g, &q)
	}
}

// pendingQuery holds the arguments of XPENDING with a range.
type pendingQuery struct {
	start, end     keyspace.StreamID
	count, minIdle int64
	consumer       []byte // Nil means all consumers.
}

// pendingArgs parses the arguments of XPENDING after the group, or writes the error.
func pendingArgs(c *call.Request, q *pendingQuery) (ok bool) {
	at := 3
	if call.IsWord(c.Args[3], "IDLE") {
		if q.minIdle, ok = c.IntArg(4); !ok {
			return false
		}
		if len(c.Args) < 8 {
			c.Error(call.ErrSyntax)
			return false
		}
		at = 5
	}
	if q.count, ok = c.IntArg(at + 2); !ok {
		return false
	}
	if q.start, ok = boundArg(c, at, false); !ok {
		return false
	}
	if q.end, ok = boundArg(c, at+1, true); !ok {
		return false
	}
	if at+3 < len(c.Args) {
		q.consumer = c.Args[at+3]
	}
	return true
}

func replyPendingSummary(c *call.Request, g *keyspace.StreamGroup) {
	c.Array(4)
	c.Int(int64(g.Pending()))
	if g.Pending() == 0 {
		c.Null()
		c.Null()
		c.NullArray()
		return
	}
	first, last := g.PendingRange()
	replyID(c, first)
	replyID(c, last)
	mark, n := c.Mark(), 0
	for _, consumer := range g.Consumers() {
		if consumer.Pending() > 0 {
			c.Array(2)
			c.BulkString(consumer.Name())
			c.BulkInt(int64(consumer.Pending()))
			n++
		}
	}
	c.InsertArray(mark, n)
}

func replyPending(c *call.ReadCall, g *keyspace.StreamGroup, q *pendingQuery) {
	var consumer *keyspace.StreamConsumer
	if q.consumer != nil {
		if consumer = g.Consumer(q.consumer); consumer == nil {
			c.Array(0)
			return
		}
	}
	mark, n := c.Mark(), int64(0)
	if q.count > 0 {
		g.Each(q.start, q.end, consumer, func(id keyspace.StreamID, p *keyspace.StreamPending) bool {
			idle := c.Now() - p.Time
			if q.minIdle != 0 && idle < q.minIdle {
				return true
			}
			c.Array(4)
			replyID(&c.Request, id)
			c.BulkString(g.Owner(p).Name())
			c.Int(max(idle, 0))
			c.Int(p.Count)
			n++
			return n != q.count
		})
	}
	c.InsertArray(mark, int(n))
}

// infoStream finds the stream that an XINFO subcommand names, or writes the error.
func infoStream(c *call.ReadCall) (*keyspace.Stream, bool) {
	s, ok := findStream(c, c.Args[2])
	if ok && s == nil {
		c.Error(call.ErrNoSuchKey)
	}
	return s, ok && s != nil
}

// xinfoConsumers implements XINFO CONSUMERS key groupname.
//
// Source: Redis 7.2 docs for XINFO CONSUMERS.
func xinfoConsumers(c *call.ReadCall) {
	s, ok := infoStream(c)
	if !ok {
		return
	}
	g := s.Group(c.Args[3])
	if g == nil {
		errNoSuchGroup(&c.Request, c.Args[2], c.Args[3])
		return
	}
	inactive, fields := c.Level().Has(rules.StreamConsumers), 3
	if inactive {
		fields++
	}
	c.Array(len(g.Consumers()))
	for _, consumer := range g.Consumers() {
		c.Map(fields)
		c.BulkString("name")
		c.BulkString(consumer.Name())
		c.BulkString("pending")
		c.Int(int64(consumer.Pending()))
		c.BulkString("idle")
		c.Int(max(c.Now()-consumer.Seen, 0))
		if inactive {
			c.BulkString("inactive")
			if consumer.Active == keyspace.NeverActive {
				c.Int(keyspace.NeverActive)
			} else {
				c.Int(max(c.Now()-consumer.Active, 0))
			}
		}
	}
}

// xinfoGroups implements XINFO GROUPS key.
//
// Source: Redis 7.0 docs for XINFO GROUPS.
func xinfoGroups(c *call.ReadCall) {
	s, ok := infoStream(c)
	if !ok {
		return
	}
	c.Array(len(s.Groups()))
	for _, g := range s.Groups() {
		c.Map(6)
		c.BulkString("name")
		c.BulkString(g.Name())
		c.BulkString("consumers")
		c.Int(int64(len(g.Consumers())))
		c.BulkString("pending")
		c.Int(int64(g.Pending()))
		replyProgress(c, s, g)
	}
}

// replyProgress writes a group's last ID, read counter and lag, as three map entries.
func replyProgress(c *call.ReadCall, s *keyspace.Stream, g *keyspace.StreamGroup) {
	c.BulkString("last-delivered-id")
	replyID(&c.Request, g.LastID)
	c.BulkString("entries-read")
	if g.Read != keyspace.UnknownRead {
		c.Int(g.Read)
	} else {
		c.Null()
	}
	c.BulkString("lag")
	count := s.Lag70
	if c.Level().Has(rules.StreamConsumers) {
		count = s.Lag
	}
	if lag, ok := count(g); ok {
		c.Int(lag)
	} else {
		c.Null()
	}
}

// xinfoStream implements XINFO STREAM key [FULL [COUNT count]].
//
// Source: Redis 8.6 docs for XINFO STREAM.
func xinfoStream(c *call.ReadCall) {
	s, ok := infoStream(c)
	if !ok {
		return
	}
	full, count := len(c.Args) > 3, int64(10)
	if full {
		if len(c.Args) != 4 && len(c.Args) != 6 || !call.IsWord(c.Args[3], "FULL") || len(c.Args) == 6 && !call.IsWord(c.Args[4], "COUNT") {
			errSubcommand(&c.Request)
			return
		}
		if len(c.Args) == 6 {
			if count, ok = c.IntArg(5); !ok {
				return
			}
			if count < 0 {
				count = 10
			}
		}
	}
	fields := 10
	if full {
		fields = 9
	}
	producers := s.Producers()
	// Without producers, reply as Redis 7.2 does, because clients older than 8.6 reject unknown
	// fields.
	if producers != nil {
		fields += producerFields
	}
	c.Map(fields)
	c.BulkString("length")
	c.Int(int64(s.Len()))
	c.BulkString("radix-tree-keys")
	c.Int(int64(s.Nodes()))
	c.BulkString("radix-tree-nodes")
	c.Int(int64(s.TreeNodes()))
	c.BulkString("last-generated-id")
	replyID(&c.Request, s.LastID())
	c.BulkString("max-deleted-entry-id")
	replyID(&c.Request, s.MaxDeletedID())
	c.BulkString("entries-added")
	c.Int(s.Added())
	c.BulkString("recorded-first-entry-id")
	replyID(&c.Request, s.FirstID())
	if producers != nil {
		replyProducers(c, producers)
	}
	if full {
		c.BulkString("entries")
		replyEntries(&c.Request, s, keyspace.StreamID{}, keyspace.MaxStreamID, false, count)
		c.BulkString("groups")
		c.Array(len(s.Groups()))
		for _, g := range s.Groups() {
			replyGroup(c, s, g, count)
		}
		return
	}
	c.BulkString("groups")
	c.Int(int64(len(s.Groups())))
	c.BulkString("first-entry")
	replyEdge(&c.Request, s, false)
	c.BulkString("last-entry")
	replyEdge(&c.Request, s, true)
}

// replyEdge replies with the first or last entry, or null.
func replyEdge(c *call.Request, s *keyspace.Stream, last bool) {
	found := false
	s.Walk(keyspace.StreamID{}, keyspace.MaxStreamID, last, func(e *keyspace.StreamEntry) bool {
		replyEntry(c, e)
		found = true
		return false
	})
	if !found {
		c.Null()
	}
}

// replyGroup describes a group in full, with up to count entries per pending list. Zero means no
// limit.
func replyGroup(c *call.ReadCall, s *keyspace.Stream, g *keyspace.StreamGroup, count int64) {
	c.Map(7)
	c.BulkString("name")
	c.BulkString(g.Name())
	replyProgress(c, s, g)
	c.BulkString("pel-count")
	c.Int(int64(g.Pending()))
	c.BulkString("pending")
	replyFirstPending(&c.Request, g, nil, count)
	active, fields := c.Level().Has(rules.StreamConsumers), 4
	if active {
		fields++
	}
	c.BulkString("consumers")
	c.Array(len(g.Consumers()))
	for _, consumer := range g.Consumers() {
		c.Map(fields)
		c.BulkString("name")
		c.BulkString(consumer.Name())
		c.BulkString("seen-time")
		c.Int(consumer.Seen)
		if active {
			c.BulkString("active-time")
			c.Int(consumer.Active)
		}
		c.BulkString("pel-count")
		c.Int(int64(consumer.Pending()))
		c.BulkString("pending")
		replyFirstPending(&c.Request, g, consumer, count)
	}
}

// replyFirstPending replies with the first pending entries of a group, with their consumers, or of
// one consumer.
func replyFirstPending(c *call.Request, g *keyspace.StreamGroup, consumer *keyspace.StreamConsumer, count int64) {
	mark, n := c.Mark(), int64(0)
	g.Each(keyspace.StreamID{}, keyspace.MaxStreamID, consumer, func(id keyspace.StreamID, p *keyspace.StreamPending) bool {
		if consumer == nil {
			c.Array(4)
			replyID(c, id)
			c.BulkString(g.Owner(p).Name())
		} else {
			c.Array(3)
			replyID(c, id)
		}
		c.Int(p.Time)
		c.Int(p.Count)
		n++
		return n != count
	})
	c.InsertArray(mark, int(n))
}

// xinfoHelp implements XINFO HELP.
func xinfoHelp(c *call.ReadCall) {
	c.Help("XINFO",
		"CONSUMERS <key> <groupname>", "List the consumers of a group.",
		"GROUPS <key>", "List the consumer groups of a stream.",
		"STREAM <key> [FULL [COUNT <count>]]", "Describe a stream.",
	)
}
