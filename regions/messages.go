package regions

import (
	"context"
	"sync"

	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
)

// The node at which a message is published hands it to one node of each other region, which spreads it there. As with subscribers, who isn't reached misses it:
// nothing is kept, and nothing is sent twice.

// messageBytes is how many may wait for a region. One message may be larger.
const messageBytes = 8 << 20

// outbox has the messages that wait for a region: bytes channel, bytes payload.
type outbox struct {
	waiting []byte
	filled  chan struct{}
}

// messages are this node's on their way. Safe for concurrent use.
type messages struct {
	mu    sync.Mutex
	boxes map[stamp.Life]*outbox
}

// Publish hands a message to the other regions, if there are any. It doesn't wait.
func (r *Regions) Publish(channel, payload []byte) {
	s := r.ledger.now()
	if !s.has() || s.Out {
		return
	}
	for _, m := range s.Members {
		if a := r.greeter.of(m.ID); m.ID != s.ID && !a.lost() {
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

// messageTasks adds one for each other region.
func (r *Regions) messageTasks(s *state, wanted map[any]func(context.Context)) {
	if !s.has() || s.Out {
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
	s := r.ledger.now()
	if len(all) == 0 || !s.has() || s.Member(to) == nil {
		return
	}
	if l, err := r.links.take(ctx, s.Member(to), s.Seeds); err == nil {
		defer r.links.give(l)
		_, _ = l.call(ctx, callPublish, all) // then they are missed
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
