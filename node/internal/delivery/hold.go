package delivery

import (
	"context"
	"errors"
	"time"

	"github.com/quorate/quorate/internal/retry"
)

// A node that is cut off cannot deliver what its clients publish. If it dropped those messages, the
// healthy nodes would disconnect their subscribers when it returns, and Celery workers would then run
// tasks twice. It therefore holds the messages, and delivers them late.
//
// Only the messages of Publish can be late. A shard's messages must stay in commit order, so a link
// with such a message in its queue is dropped as usual. A sender that reaches a majority also drops
// the link, because the receiver would get the late messages of several senders in any order.
//
// The alternative was to treat PUBLISH as a write, which fails during an outage. But Redis accepts it
// at a replica without a primary, and many programs never check its reply.

// holdLimit is how long a node that is cut off keeps trying to deliver its messages.
const holdLimit = time.Minute

// repeatLocked retries a batch that has failed with err, and releases the lock meanwhile. A node
// that reaches a majority retries once. A node that is cut off retries for up to holdLimit, unless
// the receiver's listeners change or a shard's message is queued.
func (h *Hub) repeatLocked(l *link, batch []byte, err error) (answer []byte, _ error) {
	if l.state != listening {
		return nil, err
	}
	listeners, until := l.status, time.Now().Add(holdLimit)
	mayHold := func() bool {
		return l.state == listening && l.status == listeners && l.awaited <= l.acked && time.Now().Before(until)
	}
	if !h.cutOffLocked(l) {
		h.mu.Unlock()
		defer h.mu.Lock()
		return h.callAfresh(l.node, batch, err)
	}
	if !mayHold() {
		return nil, err
	}
	l.held = true
	defer func() { l.held = false }()
	h.progress.Broadcast()
	for running := true; running && err != nil && !errors.Is(err, errRemoved) && mayHold(); {
		h.mu.Unlock()
		if answer, err = h.call(l.node, batch, ackLimit+transferTime(len(batch))); err != nil {
			running = retry.SleepOrStop(context.Background(), h.n.Stopping(), holdPause)
		}
		h.mu.Lock()
	}
	return answer, err
}

// callAfresh repeats a batch that has failed with cause, because this node's network may only just have
// returned. It uses a new connection, since TCP waits for seconds before it resends on the old one.
func (h *Hub) callAfresh(node string, batch []byte, cause error) ([]byte, error) {
	to := h.n.Map().Nodes[node]
	if to == nil {
		return nil, errRemoved
	}
	ctx, cancel := context.WithTimeout(context.Background(), heartbeat)
	defer cancel()
	answers := make(chan []byte, 1)
	// Owned by Node. Connecting can outlast ctx, but has its own time limit. Close waits.
	started := h.n.Spawn(func() {
		defer cancel()
		if answer, err := h.n.Mux().CallApart(ctx, node, to.PeerAddr(), svcBatch, batch); err == nil {
			answers <- answer
		}
	})
	if started {
		<-ctx.Done()
	}
	if len(answers) == 0 {
		return nil, cause
	}
	return <-answers, nil
}

// holdPause is the pause between two attempts to send a held batch.
const holdPause = 100 * time.Millisecond

// cutOffLocked reports whether this node reaches no majority, given that the node of a link is silent.
// The primary of a pair is never the one that is cut off. It releases the lock while it asks the others.
func (h *Hub) cutOffLocked(silent *link) bool {
	m := h.n.Map()
	var others []string
	for id := range h.links {
		if id != silent.node && m.Nodes[id] != nil {
			others = append(others, id)
		}
	}
	h.mu.Unlock()
	defer h.mu.Lock()
	if len(others) == 0 {
		return h.n.Primary() != h.n.ID()
	}
	answers := make(chan bool, len(others))
	for _, id := range others {
		empty := appendNumbers(nil, h.run, 0) // Real batches are numbered from 1.
		h.n.Mux().Go(id, m.Nodes[id].PeerAddr(), svcBatch, empty, heartbeat, func(_ []byte, err error) { answers <- err == nil })
	}
	reached, nodes := 1, len(others)+2
	for range others {
		if <-answers {
			if reached++; 2*reached > nodes {
				return false
			}
		}
	}
	return true
}
