package peer

import (
	"encoding/binary"
	"errors"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/slots"
)

// This file batches the Raft heartbeats of all groups from one node to another. Each leader sends
// every follower a heartbeat every 30 to 60 ms and waits for the answer. Sent individually, each
// costs system calls at both ends, which would keep an idle node with hundreds of groups busy. A
// heartbeat therefore waits briefly for others to the same node, and they share a frame.
//
// The receiver answers immediately only if a heartbeat comes from the leader that it already knows.
// Any other is resent as an ordinary AppendEntries, which goes through Raft's main loop.

// ServiceBeats is the service that receives batched heartbeats. The request has the group number
// and term of each heartbeat. The response has, for each, the last log index plus one, or 0 if it
// must be resent individually. All are varints. Nodes without the service get individual
// heartbeats.
const ServiceBeats byte = 176

const (
	// beatGather is how long the first heartbeat of a batch waits for others. It must be short
	// compared with an election timeout.
	beatGather = 15 * time.Millisecond
	maxBeats   = 4096 // heartbeats in one frame
)

// beat is a heartbeat that waits for its answer.
type beat struct {
	group  uint32
	term   uint64
	answer chan beatAnswer // capacity 1
}

type beatAnswer struct {
	last   uint64
	resend bool // the heartbeat must be resent individually
	err    error
}

// beats holds the heartbeats that are queued for one connection.
type beats struct {
	mu          sync.Mutex
	waiting     []*beat
	unsupported bool // the other end lacks the service
}

// heartbeat sends a heartbeat in a batch and waits for the answer. If sent is false, the caller
// must send it individually.
func (g *GroupTransport) heartbeat(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (sent bool, err error) {
	node := slots.NodeOf(string(id))
	c, err := g.m.link(g.m.opts.Resolve(node, string(target))).connected(node, g.m.opts.RPCTimeout, g.done, nil)
	if err != nil {
		return true, err
	}
	b := &beat{group: g.numberOf(id), term: args.Term, answer: make(chan beatAnswer, 1)}
	if !c.queueBeat(b) {
		return false, nil
	}
	select {
	case a := <-b.answer:
		if a.err == nil && !a.resend {
			*resp = raft.AppendEntriesResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: args.ProtocolVersion}, Term: args.Term, LastLog: a.last, Success: true}
		}
		return !a.resend, a.err
	case <-g.done:
		return true, ErrClosed
	}
}

// queueBeat adds a heartbeat to the next batch. It returns false if the peer does not accept
// batches.
func (c *outgoing) queueBeat(b *beat) bool {
	c.together.mu.Lock()
	defer c.together.mu.Unlock()
	if c.together.unsupported {
		return false
	}
	if c.together.waiting = append(c.together.waiting, b); len(c.together.waiting) == 1 {
		time.AfterFunc(beatGather, c.sendBeats) // sendBeats does not wait for the answers
	}
	return true
}

// sendBeats sends the queued heartbeats.
func (c *outgoing) sendBeats() {
	c.together.mu.Lock()
	all := c.together.waiting
	c.together.waiting = nil
	c.together.mu.Unlock()
	for len(all) > 0 {
		part := all[:min(len(all), knob.BeatsPerFrame.Of(maxBeats))]
		all = all[len(part):]
		req := make([]byte, 0, 4*len(part))
		for _, b := range part {
			req = binary.AppendUvarint(appendUvarint32(req, b.group), b.term)
		}
		c.start(c.node, ServiceBeats, req, asyncCall(c.m.opts.RPCTimeout, func(body []byte, err error) { c.deliverBeatAnswers(part, body, err) }))
	}
}

// deliverBeatAnswers passes each heartbeat of a batch its answer. Any error reply from the peer
// disables batching on this connection.
func (c *outgoing) deliverBeatAnswers(part []*beat, body []byte, err error) {
	var remote *RemoteError
	if errors.As(err, &remote) {
		c.together.mu.Lock()
		c.together.unsupported = true
		c.together.mu.Unlock()
	}
	d := decoder{b: body}
	for _, b := range part {
		a := beatAnswer{err: err}
		if remote != nil {
			a = beatAnswer{resend: true}
		} else if err == nil {
			next := d.uvarint()
			a.last, a.resend = next-1, next == 0 || d.err != nil
		}
		b.answer <- a
	}
}

// serveBeats implements ServiceBeats. It runs on the connection's reader and must not block.
func (m *Mux) serveBeats(from string, req, dst []byte) []byte {
	d := decoder{b: req}
	for n := 0; len(d.b) > 0 && n < maxBeats; n++ {
		group, term := d.uvarint32(), d.uvarint()
		if d.err != nil {
			break
		}
		next := uint64(0)
		if g := m.group(group); g != nil && !g.closed.Load() {
			if heard := g.beatHandler.Load(); heard != nil {
				if last, ok := (*heard)(term, raft.ServerID(from)); ok {
					next = last + 1
				}
			}
		}
		dst = binary.AppendUvarint(dst, next)
	}
	return dst
}
