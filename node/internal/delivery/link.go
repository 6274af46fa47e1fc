package delivery

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/transport/peer"
)

// This file streams Pub/Sub messages and keyspace events to another node, for its listeners:
// subscribers and CLIENT TRACKING clients. As with one Redis server, a listener must get every
// message in order, or lose its connection. If the node does not keep up, the sender therefore
// discards the messages and reports that lapse, so that the node disconnects its listeners.
//
// A node without listeners is sent nothing, so the sender tracks each node's status: whether it has
// any. The status comes with the response to every batch, and a probe is a message that only asks
// for that response. A node also announces its status in a call of its own, whenever it changes,
// and as a heartbeat while it has listeners (listener.go). The response to an announcement counts
// the lapses. If that count has changed, the node disconnects its listeners, so it learns of a
// lapse even if no batch reaches it.

// state is the sender's view of whether another node needs messages.
type state uint8

const (
	unknown   state = iota // Gets messages until it reports that it has no listeners.
	listening              // Has listeners.
	idle                   // Has no listeners, and will announce its first one.
	dropped                // Did not respond, and misses messages until it does.
)

const (
	queueBytes = 64 << 20 // Limit of one node's queue. Exceeding it drops the node.
	batchBytes = 1 << 20  // Target size of a batch.
	largeBytes = 16 << 10 // A larger client message waits for space in the queues.
	slowest    = 8 << 20  // Assumed bytes per second, to extend the timeout of a large batch.
)

var (
	errQueueFull     = errors.New("more than 64 MiB of messages are waiting")
	errInvalidations = errors.New("invalidations were not acknowledged")
	errRemoved       = errors.New("the node has left")
)

// link is the stream to one node. It is guarded by Hub.mu.
type link struct {
	node     string
	state    state
	status   status    // the newest that the node has reported
	since    time.Time // when its listeners became known; zero unless it is listening
	heard    time.Time // when it last answered or announced itself
	lapses   uint64    // How often the node may have missed messages.
	reported time.Time // when the other nodes were last told that it misses messages

	queue    []byte    // encoded messages, each with its length
	receipts []receipt // for the counted messages that are queued or in flight
	batches  uint64    // sent so far
	sending  bool      // a goroutine empties the queue
	held     bool      // This node is cut off, and Publish does not wait (hold.go).

	// Counts of messages.
	queued, taken, acked uint64
	awaited              uint64 // Hub.Await waits until acked reaches this.
}

// receipt holds the callback for a counted message, that is, one whose sender wants its result. For
// PUBLISH, that is the number of clients that have received it.
type receipt struct {
	number uint64 // The message's sequence number on its link.
	done   func(int64)
}

// discard drops all messages that are not acknowledged.
func (l *link) discard() {
	for _, r := range l.receipts {
		r.done(0)
	}
	l.queue, l.receipts, l.taken, l.acked = nil, nil, l.queued, l.queued
}

// take removes the next batch from the queue.
func (l *link) take() (messages []byte) {
	r := wire.Reader{Rest: l.queue}
	for len(r.Rest) > 0 && len(l.queue)-len(r.Rest) < knob.DeliveryBatch.Of(batchBytes) {
		r.Bytes()
		l.taken++
	}
	messages, l.queue = l.queue[:len(l.queue)-len(r.Rest)], r.Rest
	if len(l.queue) == 0 {
		l.queue = nil
	}
	return messages
}

// acknowledge records that the messages up to a number were delivered, with these results.
func (l *link) acknowledge(upTo uint64, results *wire.Reader) {
	for len(l.receipts) > 0 && l.receipts[0].number <= upTo {
		l.receipts[0].done(int64(results.Number()))
		l.receipts = l.receipts[1:]
	}
	l.acked = max(l.acked, upTo)
}

// learn records the node's listener status. It ignores an older one, because an announcement can
// overtake a response. Statuses of one process (run) are ordered by their epoch.
func (l *link) learn(s status) {
	l.heard = time.Now()
	if s.run == l.status.run && s.epoch < l.status.epoch {
		s = l.status
	}
	switch {
	case !s.listening() && l.state != idle:
		l.state, l.since = idle, time.Time{}
		// Messages stop now. If the node gets listeners again and its announcement is late, the
		// count tells it that they may have missed some (listener.hear).
		l.lapses++
	case s.listening() && (l.state != listening || s != l.status):
		if l.state == dropped {
			l.lapses++ // clients may have subscribed since it last asked
		}
		l.state, l.since = listening, l.heard
	}
	l.status = s
}

// learnLocked records a node's status. If the node has begun to listen, it is told which shards
// this process is the primary of. It can then notice if this node restarts, which may lose messages
// (primaries.go), even before those shards have sent any. That is done with probes, because
// kindPrimary, the message of a new primary, would also empty the caches of its tracking clients.
func (h *Hub) learnLocked(l *link, s status) {
	was, before := l.state, l.status
	if l.learn(s); l.state != listening || was == listening && l.status == before {
		return
	}
	for group, b := range h.shards {
		if b.leads {
			h.queueLocked(l, &message{kind: kindProbe, at: Position{Group: group}}, nil)
		}
	}
}

// timeout returns the time limit for a batch of the given size. It is shorter if the node's
// heartbeat is already overdue.
func (l *link) timeout(bytes int) time.Duration {
	left := ackLimit
	if l.state == listening {
		left = min(max(ackLimit+heartbeat-time.Since(l.heard), heartbeat), ackLimit)
	}
	return left + transferTime(bytes)
}

func transferTime(bytes int) time.Duration { return time.Duration(bytes) * time.Second / slowest }

// offerLocked queues a message for a node that may have listeners, and reports whether it did. For
// a dropped node, it instead repeats the report of the lapse from time to time, and probes whether
// the node is back.
func (h *Hub) offerLocked(l *link, m *message, done func(int64)) bool {
	if l.state == dropped && time.Since(l.reported) > ackLimit {
		h.reportLocked(l)
		h.probeLocked(l)
	}
	return (l.state == listening || l.state == unknown) && h.queueLocked(l, m, done)
}

// queueLocked queues a message and reports whether it is on its way. done must be set if the message
// is counted.
func (h *Hub) queueLocked(l *link, m *message, done func(int64)) bool {
	l.queued++
	if m.counted {
		l.receipts = append(l.receipts, receipt{l.queued, done})
	}
	if len(l.queue)+len(m.channel)+len(m.payload) > queueBytes {
		h.dropLocked(l, errQueueFull)
		return false
	}
	l.queue = m.append(l.queue)
	// Owned by Node. It stops when the queue is empty; each call has a time limit. Close waits.
	if l.sending = l.sending || h.n.Spawn(func() { h.send(l) }); !l.sending {
		l.discard()
		h.changedLocked()
	}
	return l.sending
}

// probeLocked asks a node for its status, unless an answer is expected anyway.
func (h *Hub) probeLocked(l *link) {
	if l.acked == l.queued {
		h.queueLocked(l, &message{kind: kindProbe}, nil)
	}
}

// probeUnknownLocked finds out which nodes have listeners.
func (h *Hub) probeUnknownLocked() {
	for _, l := range h.links {
		if l.state == unknown {
			h.probeLocked(l)
		}
	}
}

// dropLocked discards the messages for a node, and releases all callers that wait for it.
func (h *Hub) dropLocked(l *link, reason error) {
	was := l.state
	l.discard()
	if was != idle {
		l.state, l.since = dropped, time.Time{}
		l.lapses++
	}
	if was == listening {
		h.log.Warn("a node has missed messages; its subscribers and tracking clients will be disconnected", "node", l.node, "reason", reason)
		h.reportLocked(l)
	}
	h.changedLocked()
}

// reportLocked tells the other nodes that a node is missing messages. That node may still reach
// them, and then learns of the gap from them.
func (h *Hub) reportLocked(missing *link) {
	missing.reported = time.Now()
	for _, l := range h.links {
		if l.state != dropped {
			h.queueLocked(l, &message{kind: kindLapse, channel: []byte(missing.node)}, nil)
		}
	}
}

// send sends a link's queue, one batch at a time.
func (h *Hub) send(l *link) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for len(l.queue) > 0 {
		l.batches++
		batch := appendNumbers(nil, h.run, l.batches)
		if l.state == dropped { // Disconnect its listeners before any message from after the gap.
			batch = (&message{kind: kindLapse, channel: []byte(l.node)}).append(batch)
		}
		batch = append(batch, l.take()...)
		upTo, limit := l.taken, l.timeout(len(batch))
		h.mu.Unlock()
		answer, err := h.call(l.node, batch, limit)
		h.mu.Lock()
		if err != nil {
			answer, err = h.repeatLocked(l, batch, err)
		}
		r := wire.Reader{Rest: answer}
		s := readStatus(&r)
		switch {
		case err == nil && !r.Bad:
			l.acknowledge(upTo, &r)
			h.learnLocked(l, s)
			h.changedLocked()
		case err == nil:
			h.dropLocked(l, errMalformed)
		default:
			h.dropLocked(l, err)
		}
	}
	l.sending = false
}

// call sends one batch. It tries a second time if the connection breaks, or if this process was frozen
// when the time limit passed. The receiver recognizes a batch that it has delivered.
func (h *Hub) call(node string, batch []byte, limit time.Duration) (answer []byte, err error) {
	to := h.n.Map().Nodes[node]
	if to == nil {
		return nil, errRemoved
	}
	try := func(deadline time.Time) ([]byte, error) {
		ctx, cancel := context.WithDeadline(context.Background(), deadline)
		defer cancel()
		return h.n.Mux().Call(ctx, node, to.PeerAddr(), svcBatch, batch)
	}
	deadline := time.Now().Add(limit)
	answer, err = try(deadline)
	switch late := time.Since(deadline); {
	case err != nil && late > frozenAfter:
		return try(time.Now().Add(limit))
	case err != nil && late < 0 && !errors.Is(err, peer.ErrTimeout):
		return try(deadline)
	}
	return answer, err
}

// frozenAfter is how long after its time limit a call must return to show that this process was frozen.
const frozenAfter = 100 * time.Millisecond

// serveAnnounce implements svcAnnounce, by which another node announces its status. The response
// identifies this process, and has the number of lapses on the link to that node.
func (h *Hub) serveAnnounce(_ context.Context, from string, req []byte) ([]byte, error) {
	r := wire.Reader{Rest: req}
	s := readStatus(&r)
	if r.Bad {
		return nil, errMalformed
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.syncLocked()
	l := h.links[from]
	if l == nil { // this node's map is older; when the sender appears in it, its state is unknown
		return appendNumbers(nil, h.run, 0), nil
	}
	if l.state == dropped && s.listening() {
		// The link may work in only one direction, so test the other one.
		h.probeLocked(l)
		if h.awaitLocked([]target{{l, l.queued}}); l.state == dropped {
			return appendNumbers(nil, h.run, l.lapses), nil
		}
	}
	h.learnLocked(l, s)
	h.changedLocked()
	return appendNumbers(nil, h.run, l.lapses), nil
}

// noteLapse acts on the report that a node, which may be this one, has missed the sender's
// messages. This node disconnects its own listeners. For another node it counts a lapse, which the
// response to that node's next announcement passes on.
func (h *Hub) noteLapse(node string) {
	if node == h.n.ID() {
		h.inbox.lapse(h.clients, reasonMissed)
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if l := h.links[node]; l != nil {
		l.lapses++
	}
}
