package delivery

import (
	"slices"
	"time"
)

// This file keeps a failover from losing the Pub/Sub messages and keyspace events of committed
// writes. Only a shard's primary sends them, and it may fail first. Each follower therefore keeps
// the messages of the entries that it has recently applied, and sends them if it becomes the
// primary. Receivers drop the duplicates.

// A primary has delivered a message, or dropped its receivers, within about ackLimit. A replica keeps
// its own copy somewhat longer than that, counted from its newest message.
const (
	backlogAge   = 3 * ackLimit
	backlogBytes = 4 << 20
)

// backlog holds the recent messages of a shard that this node does not lead. It is guarded by Hub.mu.
type backlog struct {
	leads   bool     // This node is the primary, so it sends messages instead of keeping them.
	records []record // oldest first
	bytes   int
}

type record struct {
	message
	caused time.Time // The time of its log entry, or when it was applied if that is earlier.
}

func (r *record) size() int { return len(r.channel) + len(r.payload) + 128 }

// add keeps a copy of a message.
func (b *backlog) add(m *message) {
	r := record{message: *m, caused: time.Now()}
	if logged := time.UnixMilli(m.at.Time + 1); logged.Before(r.caused) { // a replica may apply it much later
		r.caused = logged
	}
	if r.size() > backlogBytes {
		return
	}
	text := slices.Concat(m.channel, m.payload)
	r.channel, r.payload = text[:len(m.channel)], text[len(m.channel):]
	b.records, b.bytes = append(b.records, r), b.bytes+r.size()
	for b.bytes > backlogBytes || r.caused.Sub(b.records[0].caused) > backlogAge {
		b.bytes -= b.records[0].size()
		b.records[0] = record{}
		b.records = b.records[1:]
	}
}

// take empties the backlog and returns its messages.
func (b *backlog) take() []record {
	records := b.records
	b.records, b.bytes = nil, 0
	return records
}
