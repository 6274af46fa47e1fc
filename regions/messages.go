package regions

import (
	"context"
	"sync"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
)

// This file relays Pub/Sub messages. The node that receives PUBLISH sends the message to one node
// of each other region, which distributes it there. Delivery is at most once, as for subscribers:
// an unreachable region misses the message.

// messageBytes is the size of a region's outbox at which further messages are dropped. The last
// accepted message may exceed it.
const messageBytes = 8 << 20

// outbox holds the messages queued for a region, each as a length-prefixed channel and payload.
type outbox struct {
	waiting []byte
	filled  chan struct{}
}

// messages holds this node's outboxes by region ID. Safe for concurrent use.
type messages struct {
	mu    sync.Mutex
	boxes map[stamp.Life]*outbox
}

// Publish queues a message for the other regions, if there are any. It does not block.
func (r *Regions) Publish(channel, payload []byte) {
	s := r.membership.now()
	if !s.hasRegions() || s.Out {
		return
	}
	for _, m := range s.Members {
		if a := r.heartbeats.of(m.ID); m.ID != s.ID && !a.unreachable() {
			r.messages.with(m.ID, func(box *outbox) {
				if len(box.waiting) < messageBytes {
					box.waiting = wire.AppendBytes(wire.AppendBytes(box.waiting, channel), payload)
				}
				select {
				case box.filled <- struct{}{}:
				default:
				}
			})
		}
	}
}

func (ms *messages) with(to stamp.Life, do func(*outbox)) {
	ms.mu.Lock()
	defer ms.mu.Unlock()
	if ms.boxes == nil {
		ms.boxes = map[stamp.Life]*outbox{}
	}
	if ms.boxes[to] == nil {
		ms.boxes[to] = &outbox{filled: make(chan struct{}, 1)}
	}
	do(ms.boxes[to])
}

// messageTasks adds a task for each other region, which sends the contents of its outbox.
func (r *Regions) messageTasks(s *state, wanted map[any]func(context.Context)) {
	if !s.hasRegions() || s.Out {
		return
	}
	type sends struct{ to stamp.Life }
	for _, m := range s.Others() {
		wanted[sends{m.ID}] = func(ctx context.Context) {
			var filled <-chan struct{}
			r.messages.with(m.ID, func(box *outbox) { filled = box.filled })
			for ctx.Err() == nil {
				select {
				case <-ctx.Done():
				case <-filled:
				}
				var all []byte
				r.messages.with(m.ID, func(box *outbox) { all, box.waiting = box.waiting, nil })
				r.send(ctx, m.ID, all)
			}
		}
	}
}

func (r *Regions) send(ctx context.Context, to stamp.Life, all []byte) {
	s := r.membership.now()
	if len(all) == 0 || !s.hasRegions() || s.Member(to) == nil {
		return
	}
	if l, err := r.links.take(ctx, s.Member(to), s.Seeds); err == nil {
		defer r.links.give(l)
		_, _ = l.call(ctx, callPublish, all) // After an error, the messages are lost.
	}
}

func (r *Regions) servePublish(request []byte) error {
	for in := (wire.Reader{Rest: request}); len(in.Rest) > 0; {
		channel, payload := in.Bytes(), in.Bytes()
		if in.Bad {
			return pieces.ErrForm
		}
		r.opt.Deliver(channel, payload)
	}
	return nil
}
