package routing

import (
	"context"
	"encoding/binary"
	"errors"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/node/internal/core"
	"github.com/quorate/quorate/slots"
	"github.com/quorate/quorate/slots/hashslot"
)

// PubSub sends PUBLISH and SPUBLISH messages to other nodes.
type PubSub struct {
	n           *core.Core
	shardSpread *spread // For SPUBLISH.
	spread      *spread

	heardIn *[hashslot.Count]atomic.Uint32 // Each slot's shard when HearsSlot last returned true for it.
}

// NewPubSub returns the PubSub of a node.
func NewPubSub(n *core.Core) PubSub {
	return PubSub{n: n, spread: newSpread(core.SvcPublish),
		shardSpread: newSpread(core.SvcShardPublish), heardIn: new([hashslot.Count]atomic.Uint32)}
}

// RegisterServices registers this part's handlers on the peer port.
func (p *PubSub) RegisterServices() {
	p.n.Mux.Handle(core.SvcPublish, p.servePublish)
	if p.n.ClusterMode() {
		p.n.Mux.Handle(core.SvcShardPublish, func(_ context.Context, from string, req []byte) ([]byte, error) {
			return nil, p.shardSpread.receive(from, req, p.n.Options.OnShardMessage)
		})
	}
}

// PUBLISH messages go to all nodes, and SPUBLISH messages to the slot's replicas (see
// shard_pubsub.go). They travel over peer connections, not through a log. Delivery is asynchronous,
// at most once, and in the publisher's order. As on Redis's cluster bus, an unreachable or slow
// node misses messages.

const (
	maxMessageBytes = 16 << 20 // Limited because messages share the connection with heartbeats.
	spreadQueue     = 64 << 20 // Queued bytes per node. Further messages are dropped.
	spreadBatch     = 1 << 20  // Bytes per batch.
	spreadLimit     = 2 * time.Second
	spreadHead      = 16 // Size of the batch header: run and number.
)

var (
	errSpreadSize  = errors.New("The message is too large to be sent to the other nodes")
	errSpreadFrame = errors.New("malformed batch of messages")
)

// spread sends messages to the other nodes. Safe for concurrent use.
type spread struct {
	service byte          // The service that receives the batches.
	run     uint64        // Identifies this process in its batches.
	limit   time.Duration // Timeout for delivering a batch.

	mu    sync.Mutex
	queue map[string]*spreadTo // By node.
	heard map[string]*spreadFrom
}

// spreadTo is the outgoing queue for one node.
type spreadTo struct {
	waiting []byte
	number  uint64 // Sequence number of the last batch.
	sending bool
	dropped int // Messages dropped since the last log line.
}

// spreadFrom is the receive state for one node. Its lock serializes batches.
type spreadFrom struct {
	mu          sync.Mutex
	run, number uint64
}

func newSpread(service byte) *spread {
	return &spread{service: service, run: rand.Uint64(), limit: spreadLimit, queue: map[string]*spreadTo{}, heard: map[string]*spreadFrom{}}
}

// Spread sends a message to all other nodes. It does not block.
func (p *PubSub) Spread(channel, payload []byte) error {
	return p.spreadTo(p.spread, func(*slots.Map, *slots.Node) bool { return true }, channel, payload)
}

// spreadTo queues a message for the other nodes that wants selects.
func (p *PubSub) spreadTo(s *spread, wants func(*slots.Map, *slots.Node) bool, channel, payload []byte) error {
	if !p.n.Clustered() {
		return nil
	}
	if len(channel)+len(payload) > maxMessageBytes {
		return errSpreadSize
	}
	m := p.n.Map()
	var to []string
	for id, node := range m.Nodes {
		if id != p.n.ID() && !node.Failed && wants(m, node) {
			to = append(to, id)
		}
	}
	// A sender goroutine exits when its queue is empty or the node stops.
	s.add(to, channel, payload, func(id string, q *spreadTo) bool { return p.n.Spawn(func() { p.sendSpread(s, id, q) }) })
	s.keep(m.Nodes)
	return nil
}

// add queues a message for nodes, and calls send for each queue that has no sender.
func (s *spread) add(to []string, channel, payload []byte, send func(id string, q *spreadTo) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range to {
		q := s.queue[id]
		if q == nil {
			q = &spreadTo{}
			s.queue[id] = q
		}
		if len(q.waiting) > 0 && len(q.waiting)+len(channel)+len(payload) > spreadQueue {
			q.dropped++
			continue
		}
		q.waiting = appendMessage(q.waiting, channel, payload)
		if !q.sending {
			q.sending = send(id, q)
		}
	}
}

// keep forgets nodes that have left the cluster.
func (s *spread) keep(nodes map[string]*slots.Node) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.queue, func(id string, q *spreadTo) bool { return nodes[id] == nil && !q.sending })
}

// next dequeues a batch and returns the number of messages dropped before it. After a nil batch,
// the sender must exit.
func (s *spread) next(q *spreadTo, stopping bool) (batch []byte, dropped int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if stopping {
		q.waiting = nil
	}
	batch, dropped = s.cut(q), q.dropped
	q.dropped, q.sending = 0, batch != nil
	return batch, dropped
}

func (p *PubSub) sendSpread(s *spread, id string, q *spreadTo) {
	for {
		batch, dropped := s.next(q, p.n.Stopping())
		if batch == nil {
			return
		}
		if dropped > 0 {
			p.n.Log.Warn("published messages dropped: the node cannot keep up", "node", id, "messages", dropped)
		}
		to := p.n.Map().Nodes[id]
		if to == nil {
			continue
		}
		if err := p.postSpread(s, id, to, batch); err != nil {
			p.n.Log.Debug("published messages lost", "node", id, "bytes", len(batch), "error", err)
		}
	}
}

func (p *PubSub) postSpread(s *spread, id string, to *slots.Node, batch []byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), s.limit)
	defer cancel()
	_, err := p.n.Mux.Call(ctx, id, to.PeerAddr(), s.service, batch)
	return err
}

// cut dequeues a batch of at least one message, or returns nil if the queue is empty.
func (s *spread) cut(q *spreadTo) []byte {
	if len(q.waiting) == 0 {
		q.waiting = nil
		return nil
	}
	end := 0
	for end < len(q.waiting) {
		_, _, rest, err := nextMessage(q.waiting[end:])
		size := len(q.waiting) - end - len(rest)
		if err != nil || end > 0 && end+size > knob.SpreadBatch.Of(spreadBatch) {
			break
		}
		end += size
	}
	q.number++
	batch := make([]byte, 0, spreadHead+end)
	batch = binary.BigEndian.AppendUint64(batch, s.run)
	batch = binary.BigEndian.AppendUint64(batch, q.number)
	batch = append(batch, q.waiting[:end]...)
	if q.waiting = q.waiting[end:]; len(q.waiting) == 0 {
		q.waiting = nil
	}
	return batch
}

// appendMessage encodes a message as both lengths, followed by the channel and the payload.
func appendMessage(dst, channel, payload []byte) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(channel)))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(payload)))
	return append(append(dst, channel...), payload...)
}

// nextMessage reads the first message of a batch.
func nextMessage(b []byte) (channel, payload, rest []byte, err error) {
	if len(b) < 8 {
		return nil, nil, nil, errSpreadFrame
	}
	c, p := int64(binary.BigEndian.Uint32(b)), int64(binary.BigEndian.Uint32(b[4:]))
	if b = b[8:]; c+p > int64(len(b)) {
		return nil, nil, nil, errSpreadFrame
	}
	return b[:c:c], b[c : c+p : c+p], b[c+p:], nil
}

// servePublish delivers a batch to local subscribers. It drops the batch if a later one from the
// same node has arrived, because order matters more than delivery.
func (p *PubSub) servePublish(_ context.Context, from string, req []byte) ([]byte, error) {
	return nil, p.spread.receive(from, req, p.n.Options.OnMessage)
}

func (s *spread) receive(from string, req []byte, deliver func(channel, payload []byte)) error {
	if len(req) < spreadHead {
		return errSpreadFrame
	}
	run, number := binary.BigEndian.Uint64(req), binary.BigEndian.Uint64(req[8:])
	return s.from(from).deliver(run, number, req[spreadHead:], deliver)
}

func (s *spread) from(node string) *spreadFrom {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.heard[node]
	if f == nil {
		f = &spreadFrom{}
		s.heard[node] = f
	}
	return f
}

func (f *spreadFrom) deliver(run, number uint64, batch []byte, deliver func(channel, payload []byte)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.run == run && number <= f.number {
		return nil
	}
	f.run, f.number = run, number
	for b := batch; len(b) > 0; {
		channel, payload, rest, err := nextMessage(b)
		if err != nil {
			return err
		}
		if deliver != nil {
			deliver(channel, payload)
		}
		b = rest
	}
	return nil
}
