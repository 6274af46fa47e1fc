package streamcmd

import (
	"strings"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
)

// This file supports XADD with IDMP or IDMPAUTO, which lets a producer retry without adding a
// second entry. A message is identified by its producer's ID (pid), and by an idempotent ID (iid)
// or its content. The stream remembers recent messages, within the limits on age and number that
// XCFGSET sets. XIDMPRECORD makes it remember a message for an existing entry.

const (
	errIdmpTwice       = "ERR syntax error, IDMP/IDMPAUTO specified multiple times"
	errIdmpExplicitID  = "ERR syntax error, IDMP/IDMPAUTO can be used only with auto-generated IDs"
	errNoProducer      = "ERR syntax error, IDMP requires a non-empty producer ID"
	errNoMessageID     = "ERR syntax error, IDMP requires a non-empty idempotent ID"
	errAutoNoProducer  = "ERR syntax error, IDMPAUTO requires a non-empty producer ID"
	errIdmpNoParameter = "ERR At least one parameter must be specified"
	errIdmpDuration    = "ERR IDMP-DURATION must be between 1 and 86400 seconds"
	errIdmpMaxSize     = "ERR IDMP-MAXSIZE must be between 1 and 10000 entries"
	errRecordProducer  = "ERR producer ID must be non-empty"
	errRecordMessage   = "ERR idempotent ID must be non-empty"
	errRecordNoEntry   = "ERR No such message in stream"
	errRecordOther     = "ERR IID already exists for this producer with a different stream ID"
)

// producedID returns the ID by which XADD recognizes a producer's repeated message.
func (o *addOptions) producedID(pairs [][]byte) keyspace.ProducedID {
	if o.message == nil {
		return keyspace.ContentID(o.producer, pairs)
	}
	return keyspace.NewProducedID(o.producer, o.message)
}

// replyIfDuplicate replies with the ID of the original entry if the stream remembers the message.
// Otherwise it returns false.
func replyIfDuplicate(c *call.WriteCall, s *keyspace.Stream, message keyspace.ProducedID) bool {
	p := s.Producers()
	if p == nil {
		return false
	}
	id, known := p.Find(message, c.Clock())
	if !known {
		return false
	}
	s.ModifyProducers().Duplicates++
	c.ModifiedIn(c.DB, c.Args[1], call.UncountedChange)
	replyID(&c.Request, id)
	return true
}

// replaysProducers reports whether XADD comes from a followed server or an append-only file. In
// those, Redis replaces * with the ID of the added entry, so a remaining * marks a producer's
// retry.
func replaysProducers(c *call.WriteCall) bool {
	return c.Shard().Replaying && c.Rules().Has(rules.Redis88Streams)
}

// xidmprecord implements XIDMPRECORD key pid iid stream-id. Reply: OK.
//
// Source: the behaviour of Redis 8.8.0.
func xidmprecord(c *call.WriteCall) {
	s, ok := modifyStream(c, c.Args[1])
	if !ok {
		return
	}
	if s == nil {
		c.Error(call.ErrNoSuchKey)
		return
	}
	id, ok := idArg(&c.Request, 4)
	switch {
	case !ok:
	case len(c.Args[2]) == 0:
		c.Error(errRecordProducer)
	case len(c.Args[3]) == 0:
		c.Error(errRecordMessage)
	case !s.Has(id):
		c.Error(errRecordNoEntry)
	default:
		message, p := keyspace.NewProducedID(c.Args[2], c.Args[3]), s.ModifyProducers()
		if before, known := p.Find(message, c.Clock()); known && before != id {
			c.Error(errRecordOther)
			return
		} else if !known {
			p.Remember(message, id, producedAt(c, id))
			p.Added++
			c.PropagateNothing() // Redis 7.0 has no equivalent.
			c.Modified(c.Args[1])
		}
		c.OK()
	}
}

// xcfgset implements XCFGSET key [IDMP-DURATION idmp-duration] [IDMP-MAXSIZE idmp-maxsize]. Reply:
// OK.
//
// Source: Redis 8.6 docs for XCFGSET.
func xcfgset(c *call.WriteCall) {
	seconds, most := int64(0), int64(0) // Zero keeps the current setting.
	for i := 2; i < len(c.Args); i += 2 {
		to, largest, errRange := &seconds, int64(keyspace.MostProducedSeconds), errIdmpDuration
		switch {
		case i+1 == len(c.Args):
			c.Error(call.ErrSyntax)
			return
		case call.IsWord(c.Args[i], "IDMP-DURATION"):
		case call.IsWord(c.Args[i], "IDMP-MAXSIZE"):
			to, largest, errRange = &most, keyspace.MostProduced, errIdmpMaxSize
		default:
			c.Error(call.ErrSyntax)
			return
		}
		n, ok := c.IntArg(i + 1)
		switch {
		case !ok:
			return
		case *to != 0:
			c.Error("ERR " + strings.ToUpper(string(c.Args[i])) + " specified multiple times")
			return
		case n < 1 || n > largest:
			c.Error(errRange)
			return
		}
		*to = n
	}
	if seconds == 0 && most == 0 {
		c.Error(errIdmpNoParameter)
		return
	}
	s, ok := modifyStream(c, c.Args[1])
	switch {
	case !ok:
		return
	case s == nil:
		c.Error(call.ErrNoSuchKey)
		return
	}
	p := s.ModifyProducers()
	if seconds == 0 {
		seconds = p.Seconds
	}
	if most == 0 {
		most = p.Most
	}
	p.Limit(seconds, most)
	c.PropagateNothing() // Redis 7.0 has no equivalent.
	c.Modified(c.Args[1])
	c.OK()
}

// replyProducers writes a stream's idempotency settings and counters, as producerFields map
// entries.
func replyProducers(c *call.ReadCall, p *keyspace.StreamProducers) {
	messages, producers := p.Count(c.Clock())
	for _, field := range [producerFields]struct {
		name string
		n    int64
	}{
		{"idmp-duration", p.Seconds}, {"idmp-maxsize", p.Most}, {"pids-tracked", int64(producers)}, {"iids-tracked", int64(messages)},
		{"iids-added", int64(p.Added)}, {"iids-duplicates", int64(p.Duplicates)},
	} {
		c.BulkString(field.name)
		c.Int(field.n)
	}
}

const producerFields = 6

// producedAt returns the time from which a message counts for deduplication. In an append-only file,
// only the ID of its entry shows that.
func producedAt(c *call.WriteCall, id keyspace.StreamID) int64 {
	if now := c.Shard().ReplayTime; now != 0 {
		return int64(min(id.MS, uint64(now)))
	}
	return c.Now()
}
