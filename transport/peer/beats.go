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

// The heartbeats of all groups from one node to another share frames. Each group's Raft has a goroutine that sends one every 30 to
// 60 ms and waits for the answer. By itself each is a system call at both ends for the request and the answer, and with hundreds
// of groups a node that has nothing to do would be busy with them. So a heartbeat waits a moment for others to the same node.
//
// What the other end can't answer at once, as it isn't from the leader that it knows, is sent again by itself, and takes its
// turn in Raft's main loop.

// ServiceBeats is the service that takes heartbeats: for each the number of the group and the term -> for each the last index of
// the log plus one, 0 for one that has to be sent by itself. All are varints. Nodes that lack it are sent each by itself.
const ServiceBeats byte = 176

const (
	beatGather = 15 * time.Millisecond // how long the first heartbeat of a frame waits for others; short beside an election timeout
	maxBeats   = 4096                  // heartbeats in one frame
)

// beat is a heartbeat that waits for its answer.
type beat struct {
	group  uint32
	term   uint64
	answer chan beatAnswer // has room for it
}

type beatAnswer struct {
	last  uint64
	alone bool // it has to be sent by itself
	err   error
}

// beats are those that wait to be sent over one connection.
type beats struct {
	mu      sync.Mutex
	waiting []*beat
	refused bool // the other end lacks the service
}

// heartbeat sends a heartbeat together with others. False: it has to be sent by itself.
func (g *GroupTransport) heartbeat(id raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (sent bool, err error) {
	node := slots.NodeOf(string(id))
	c, err := g.m.link(g.m.opts.Resolve(node, string(target))).connected(node, g.m.opts.RPCTimeout, g.done, nil)
	if err != nil {
		return true, err
	}
	b := &beat{group: g.numberOf(id), term: args.Term, answer: make(chan beatAnswer, 1)}
	if !c.gather(b) {
		return false, nil
	}
	select {
	case a := <-b.answer:
		if a.err == nil && !a.alone {
			*resp = raft.AppendEntriesResponse{RPCHeader: raft.RPCHeader{ProtocolVersion: args.ProtocolVersion}, Term: args.Term, LastLog: a.last, Success: true}
		}
		return !a.alone, a.err
	case <-g.done:
		return true, ErrClosed
	}
}

// gather has a heartbeat sent with the next frame.
func (c *outgoing) gather(b *beat) bool {
	c.together.mu.Lock()
	defer c.together.mu.Unlock()
	if c.together.refused {
		return false
	}
	if c.together.waiting = append(c.together.waiting, b); len(c.together.waiting) == 1 {
		time.AfterFunc(beatGather, c.sendBeats) // ends at once
	}
	return true
}

// sendBeats sends those that wait.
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
		c.start(c.node, ServiceBeats, req, asyncCall(c.m.opts.RPCTimeout, func(body []byte, err error) { c.beaten(part, body, err) }))
	}
}

// beaten hands out the answers to a frame.
func (c *outgoing) beaten(part []*beat, body []byte, err error) {
	var remote *RemoteError
	if errors.As(err, &remote) {
		c.together.mu.Lock()
		c.together.refused = true
		c.together.mu.Unlock()
	}
	d := decoder{b: body}
	for _, b := range part {
		a := beatAnswer{err: err}
		if remote != nil {
			a = beatAnswer{alone: true}
		} else if err == nil {
			next := d.uvarint()
			a.last, a.alone = next-1, next == 0 || d.err != nil
		}
		b.answer <- a
	}
}

// serveBeats runs where the connection is read.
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
