package captures

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorate/quorate/fsm"
	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/store"
)

// This file is the receiving side of change capture (CHANGES), at the primary of the shard that has
// a capture's Redis stream. Other shards send batches of items, each of which holds the changes of
// one operation. An item may have to follow items of another shard, for example after a key has
// migrated. Batches therefore wait in memory, and only the items that are ready are committed. The
// response is the stream's position: how far it has each shard's items.

const (
	// inboxWait is how long a batch waits for the items on which it depends. Within that time, it
	// stays until all of it is delivered, because other batches may in turn depend on its later items.
	inboxWait = time.Second
	// deliveryBytes limits the items in one log entry.
	deliveryBytes = 8 << 20
)

var (
	errMalformed = errors.New("malformed captured changes")
	errNoStream  = errors.New("the shard does not fill this stream")
)

// inboxKey identifies a capture in a shard.
type inboxKey struct {
	shard uint32
	id    uint64
}

// inbox holds the batches whose senders are waiting for one stream.
type inbox struct {
	turn chan struct{} // Holds a value while one request proposes for all.

	// Guarded by inboxes.mu.
	batches  map[*capture.Batch]bool
	advanced chan struct{} // Closed and replaced after each delivery.
}

// inboxes has the inboxes that are not empty. The zero value is ready to use.
type inboxes struct {
	mu  sync.Mutex
	all map[inboxKey]*inbox
}

// add puts a batch into its inbox until remove is called.
func (ins *inboxes) add(key inboxKey, b *capture.Batch) (in *inbox, remove func()) {
	ins.mu.Lock()
	defer ins.mu.Unlock()
	if ins.all == nil {
		ins.all = map[inboxKey]*inbox{}
	}
	if in = ins.all[key]; in == nil {
		in = &inbox{make(chan struct{}, 1), map[*capture.Batch]bool{}, make(chan struct{})}
		ins.all[key] = in
	}
	in.batches[b] = true
	return in, func() {
		ins.mu.Lock()
		defer ins.mu.Unlock()
		if delete(in.batches, b); len(in.batches) == 0 {
			delete(ins.all, key)
		}
	}
}

func (ins *inboxes) contents(in *inbox) (batches []capture.Batch) {
	ins.mu.Lock()
	defer ins.mu.Unlock()
	for b := range in.batches {
		batches = append(batches, *b)
	}
	return batches
}

func (ins *inboxes) nextDelivery(in *inbox) <-chan struct{} {
	ins.mu.Lock()
	defer ins.mu.Unlock()
	return in.advanced
}

func (ins *inboxes) announceDelivery(in *inbox) {
	ins.mu.Lock()
	defer ins.mu.Unlock()
	close(in.advanced)
	in.advanced = make(chan struct{})
}

// serveItems implements core.SvcCaptureItems.
func (c *Captures) serveItems(ctx context.Context, _ string, body []byte) ([]byte, error) {
	r := wire.Reader{Rest: body}
	key, b := inboxKey{uint32(r.Number()), r.Number()}, capture.ReadBatch(&r)
	if !r.Done() {
		return nil, errMalformed
	}
	g, err := c.leaders.LedGroup(key.shard)
	if err != nil {
		return nil, err
	}
	in, remove := c.inboxes.add(key, &b)
	defer remove()
	ctx, cancel := context.WithTimeout(ctx, inboxWait)
	defer cancel()
	for turn := in.turn; ; {
		advanced := c.inboxes.nextDelivery(in)
		var p *capture.Position
		if g.View(func(m *fsm.Machine) { p = positionOf(m, key.id) }); p == nil {
			return nil, errNoStream
		}
		if p.Finished(&b) || ctx.Err() != nil {
			return p.Append(nil), nil
		}
		select {
		case turn <- struct{}{}:
			delivered, err := c.deliver(g, key.id, in)
			if <-turn; err != nil {
				return nil, err
			}
			if !delivered {
				turn = nil // The next batch to arrive will take this one along.
			}
		case <-advanced:
			turn = in.turn
		case <-ctx.Done():
		}
	}
}

// positionOf returns the position of a capture's stream, or nil if this shard may not append to it:
// the stream is in another shard, the capture is inactive, or this is a secondary region.
func positionOf(m *fsm.Machine, id uint64) *capture.Position {
	stream, _ := m.Captures().Stream(id)
	if stream == nil || !m.Captures().Records() || !m.Catalog().ByID(id).Active {
		return nil
	}
	return &stream.Position
}

// deliver commits the items of an inbox that are ready, and reports whether there were any.
func (c *Captures) deliver(g *store.Group, id uint64, in *inbox) (bool, error) {
	var parts []capture.Batch
	var def *catalog.Capture
	batches := c.inboxes.contents(in)
	g.View(func(m *fsm.Machine) {
		if p := positionOf(m, id); p != nil {
			def, parts = m.Catalog().ByID(id), p.Select(batches, m.Captures().Outbox(id).Batch, knob.CaptureDelivery.Of(deliveryBytes))
		}
	})
	if len(parts) == 0 {
		return false, nil
	}
	defer c.inboxes.announceDelivery(in)
	refusal, err := propose(g, fsm.DeliverItems(def, parts))
	if refusal != "" {
		err = errors.New(refusal)
	}
	return true, err
}
