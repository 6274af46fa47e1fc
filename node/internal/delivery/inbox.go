package delivery

import (
	"context"
	"encoding/binary"
	"maps"
	"math"
	"sync"

	"github.com/quorate/quorate/internal/simulated"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/slots"
)

// This file receives Pub/Sub messages and keyspace events for this node's listeners (subscribers
// and CLIENT TRACKING clients). Duplicates arise when a sender repeats a batch, and when a shard's
// new primary resends what its predecessor may not have delivered. A lapse means that this node may
// have missed messages. Its listeners learn that by being disconnected.

// inbox filters out duplicate messages. The zero value is ready to use, and it is safe for
// concurrent use.
type inbox struct {
	mu      sync.Mutex
	senders map[string]*sender
	shards  map[uint32]*delivered
	pruned  *slots.Map
	lapses  uint64 // How often this node may have missed messages.
}

// delivered describes the last entry of a shard of which a message has arrived. A primary can fail between
// two messages of one entry, and the next one sends all of them again, in the same order. So the messages
// are counted for each sender.
type delivered struct {
	Position
	count  int            // The messages of the entry that the clients have.
	sent   map[string]int // How many of them each node has sent in its latest term.
	lapses uint64         // The value of inbox.lapses when the last one was delivered.
}

// covers reports whether an entry is this one or an earlier one. The time distinguishes a shard's log from
// that of an earlier shard with the same ID.
func (d *delivered) covers(at Position) bool { return at.Time <= d.Time && at.Index <= d.Index }

// advance begins the count for a later entry.
func (d *delivered) advance(at Position) {
	d.Position, d.count = at, 0
	clear(d.sent)
}

// shardLocked returns the record of a shard.
func (in *inbox) shardLocked(group uint32) *delivered {
	if in.shards == nil {
		in.shards = map[uint32]*delivered{}
	}
	if in.shards[group] == nil {
		in.shards[group] = &delivered{sent: map[string]int{}}
	}
	return in.shards[group]
}

// deliver hands a message to the clients unless they have it, and returns the number of receivers.
// A message with index 0 comes from no log entry, so no new primary resends it.
func (in *inbox) deliver(from string, m *message, clients Clients) int64 {
	if m.at.Index == 0 {
		return clients.Deliver(m.kind, m.channel, m.payload)
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	d := in.shardLocked(m.at.Group)
	if !d.covers(m.at) {
		d.advance(m.at)
	} else if m.at.Index < d.Index {
		return 0
	}
	if d.sent[from]++; d.sent[from] <= d.count {
		return 0
	}
	d.count, d.lapses = d.count+1, in.lapses
	return clients.Deliver(m.kind, m.channel, m.payload)
}

// lapse records that this node may have missed messages, and disconnects its listeners.
func (in *inbox) lapse(clients Clients, reason string) {
	in.mu.Lock()
	in.lapses++
	in.mu.Unlock()
	if clients.Listening() {
		clients.Disconnect(reason)
	}
}

// beginResend is called before a new primary resends a shard's old messages, up to last. If nothing
// has come from that shard since a lapse, they may include messages that this node has missed.
// Those would arrive out of order, after newer messages of other shards. All of them are therefore
// dropped. The listeners are disconnected, because some of the dropped messages may have been due
// to them.
//
// The sender could leave out the messages from before the lapse, but clock skew would then lose
// others. One case is not detected: if a delayed batch of the shard arrives after the last report
// of a lapse, it looks like a message from after the lapse, and the old messages are accepted.
func (in *inbox) beginResend(last Position, clients Clients) {
	in.mu.Lock()
	defer in.mu.Unlock()
	d := in.shardLocked(last.Group)
	if d.lapses == in.lapses {
		return
	}
	if !d.covers(last) {
		d.advance(last)
		d.lapses = in.lapses
		clients.Disconnect(reasonMissed)
	}
	d.count = math.MaxInt
}

// beginTerm is called when a node becomes a shard's primary, before it resends old messages. It may have
// sent some of them in an earlier term.
func (in *inbox) beginTerm(group uint32, primary string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	delete(in.shardLocked(group).sent, primary)
}

// sender returns the receive state for a node, and forgets the nodes that are not in the slot map.
func (in *inbox) sender(node string, m *slots.Map) *sender {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.pruned != m {
		maps.DeleteFunc(in.senders, func(id string, _ *sender) bool { return m.Nodes[id] == nil && id != node })
		in.pruned = m
	}
	if in.senders == nil {
		in.senders = map[string]*sender{}
	}
	if in.senders[node] == nil {
		in.senders[node] = &sender{}
	}
	return in.senders[node]
}

// sender records the last batch from a node. Its lock serializes that node's batches.
type sender struct {
	mu          simulated.Mutex // A batch may wait for another node.
	run, number uint64
	results     []byte
}

// receive passes the messages of a batch to handle, and returns the results of those whose sender
// wants one (message.counted). It ignores a duplicate batch, and one that a later batch has
// overtaken. A batch starts with run, which identifies the sending process, and its sequence
// number.
func (s *sender) receive(batch []byte, handle func(*message) int64) (results []byte, err error) {
	r := wire.Reader{Rest: batch}
	run, number := r.Number(), r.Number()
	if r.Bad {
		return nil, errMalformed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if run == s.run && number <= s.number {
		return s.results, nil
	}
	for len(r.Rest) > 0 {
		m, ok := readMessage(&r)
		if !ok {
			return nil, errMalformed
		}
		if n := handle(&m); m.counted {
			results = binary.AppendUvarint(results, uint64(n))
		}
	}
	s.run, s.number, s.results = run, number, results
	return results, nil
}

// serveBatch implements svcBatch, by which another node sends its messages to this one. Besides
// messages for clients, a batch may have requests, and notices of a new primary, a resend or a
// lapse. The response starts with this node's status, which tells the sender whether it still has
// listeners. The results of the counted messages follow.
func (h *Hub) serveBatch(_ context.Context, from string, batch []byte) ([]byte, error) {
	sender := primary{from, (&wire.Reader{Rest: batch}).Number(), h.listener.current().epoch}
	results, err := h.inbox.sender(from, h.n.Map()).receive(batch, func(m *message) int64 {
		// note returns true if the shard's primary has restarted and was elected again. It has then
		// forgotten which nodes were listening and what they missed, so this node assumes a lapse
		// (primaries.go).
		if m.fromPrimary() && h.primaries.note(m.at.Group, sender) {
			h.noteLapse(h.n.ID())
		}
		switch m.kind {
		case Published, ShardPublished, Event:
			return h.inbox.deliver(from, m, h.clients)
		case kindRequest:
			return h.clients.Answer(m.payload)
		case kindPrimary:
			h.inbox.beginTerm(m.at.Group, from)
			h.clients.NewPrimary(m.at.Group, from)
		case kindResend:
			h.inbox.beginResend(m.at, h.clients)
		case kindLapse:
			// The sender reports a lapse of the named node. If that is another node, this one
			// passes the report on when that node next announces its status.
			h.noteLapse(string(m.channel))
		}
		return 0
	})
	if err != nil {
		return nil, err
	}
	return append(h.listener.current().append(nil), results...), nil
}
