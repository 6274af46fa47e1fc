package fsm

import (
	"fmt"

	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/internal/wire"
)

// This file holds a shard's state for change capture (CHANGES CREATE), which lets clients follow
// the writes to selected keys. The changes of one operation form an item, which waits in the
// shard's outbox until the stream's shard has it. If items may have been lost, a new epoch begins,
// and a reset entry tells the clients to read the keys again. The definitions of the captures are
// in the catalog, of which every shard has a copy (catalog.go).
//
// A capture is a stream that the server fills with changes; docs/changes.md states the guarantees.
// Two sources for its entries were considered:
//
//  1. The primary reads them from the log, or from the commands that it sends to Redis replicas.
//     But the log is compacted, and those commands are neither replicated nor idempotent, and they
//     split cross-shard transactions.
//  2. Every replica records the resulting state of each changed key in an outbox, as part of the
//     write. The outbox is replicated state, so it survives whatever the write survives.
//
// The files capture_*.go implement the second. Package capture explains outboxes and their order.
//
// Each stream has two hidden keys, which clients cannot see. Its mark identifies the key as the
// stream of a capture. Its position records which items it has received from each outbox. An outbox
// keeps its items until it has seen a position that covers them.

// Captures is the machine's API for change capture.
type Captures struct {
	m *Machine
	*captureState
}

// Captures returns that API.
func (m *Machine) Captures() Captures { return Captures{m, &m.captures} }

// captureState is what a machine keeps about captures, apart from the catalog and hidden keys.
type captureState struct {
	all []*shardCapture // In the order of the catalog. This is the only replicated field.

	streams     map[watchedKey]*catalog.Capture // An index of the marks; see capture_stream.go.
	streamNames []string                        // The keys of streams, in any order.
	stale       []string                        // Marks that have changed since they were indexed.

	step    capturedStep // The changes of the running operation.
	decoder capture.Decoder
	news    bool // See TakeNews.
}

// shardCapture is one capture in one shard.
type shardCapture struct {
	*catalog.Capture
	outbox capture.Outbox

	// These cache the stream's key, its slot and the name of its position.
	key, positionKey []byte
	slot             uint16
}

func newShardCapture(def *catalog.Capture, outbox capture.Outbox) *shardCapture {
	key := []byte(def.Name)
	return &shardCapture{def, outbox, key, streamMetadata(positionOwner, def.DB, key), def.Slot()}
}

// inUse reports whether there may be captures or streams. While there are none, this check is their
// only cost.
func (c *captureState) inUse() bool { return len(c.all)+len(c.stale) > 0 || c.streams != nil }

// Definitions returns the captures. The caller must not change them.
func (c Captures) Definitions() []catalog.Capture { return c.m.catalog.Captures }

// Outbox returns the outbox of a capture for reading, or nil.
func (c Captures) Outbox(id uint64) *capture.Outbox {
	if sc := c.byID(id); sc != nil {
		return &sc.outbox
	}
	return nil
}

// TakeNews reports, once, that the primary may have new work, such as items or a changed catalog to
// send to other shards. The store asks after applying an entry. It needs exclusive access.
func (c Captures) TakeNews() bool {
	news := c.news
	c.news = false
	return news
}

// Records reports whether this region records changes, as opposed to receiving the streams.
func (c Captures) Records() bool { return !c.m.region.state.IsCopy() }

func (c Captures) byID(id uint64) *shardCapture {
	for _, sc := range c.all {
		if sc.ID == id {
			return sc
		}
	}
	return nil
}

// redefine adds and removes outboxes after the catalog has changed.
func (c Captures) redefine() {
	var all []*shardCapture
	for i := range c.Definitions() {
		def := &c.Definitions()[i]
		sc := newShardCapture(def, capture.NewOutbox(0, c.m.chain))
		if old := c.byID(def.ID); old != nil {
			sc.outbox = old.outbox
		} else if def.Active && (c.m.owned == nil || c.m.Transfer.held() != SlotSet{}) {
			// The capture was activated without this shard, which may have missed changes.
			c.addReset(sc, capture.Slots)
		}
		all = append(all, sc)
	}
	c.all, c.news = all, true
	// A dropped capture may have postponed the expiry of hash fields; see defersFieldExpiry.
	c.m.ks.Unpark()
}

func (c Captures) addReset(sc *shardCapture, why capture.Reason) {
	if c.Records() {
		sc.outbox.Add(c.m.chain, capture.ResetItem(why))
	}
}

// enter moves an outbox to an epoch if that is later, and reports whether it is now in that epoch.
// The move discards the undelivered items, so a reset takes their place.
func (c Captures) enter(sc *shardCapture, epoch capture.Epoch) bool {
	if old := sc.outbox; epoch > old.Epoch {
		sc.outbox, c.news = capture.NewOutbox(epoch, c.m.chain), true
		if len(old.Items) > 0 {
			c.addReset(sc, epoch.Reason())
		}
	}
	return epoch == sc.outbox.Epoch
}

// restart begins a new epoch of one capture.
func (c Captures) restart(sc *shardCapture, why capture.Reason) {
	sc.outbox = capture.NewOutbox(sc.outbox.Epoch.Next(c.m.now, why), c.m.chain)
	c.addReset(sc, why)
}

func (c Captures) restartAll(why capture.Reason) {
	for _, sc := range c.all {
		c.restart(sc, why)
		c.news = true
	}
}

// acknowledge drops the items that a stream has received. If the stream has items that this outbox
// does not know, the shard has lost writes, and begins a new epoch.
func (c Captures) acknowledge(sc *shardCapture, p *capture.Position) {
	if c.enter(sc, p.Epoch) && !sc.outbox.Drop(p.Cursors) {
		c.restart(sc, capture.Recovery)
	}
}

// gained is called when the shard begins to serve slots. held has those that it had before. Slots
// that it has held, or is importing by a migration, come with their keys. In cluster mode
// (slotted), it can also be assigned other slots, which start empty. No change has been recorded
// for the loss of their keys, so each capture gets a reset.
func (c Captures) gained(slots, held *SlotSet) {
	c.news = c.m.catalog.Version > 0
	expected := *held
	if incoming := c.m.Transfer.coming(); incoming != nil {
		expected.Join(incoming)
	}
	all := expected
	if all.Join(slots); all != expected && c.m.slotted {
		for _, sc := range c.all {
			c.addReset(sc, capture.Slots)
		}
	}
}

// endEntry runs at the end of a log entry. It brings the catalog up to date, and creates and
// deletes streams to match it. If a stream is in this shard, the shard's own items are appended to
// it right away. Items that remain are work for the primary.
func (c Captures) endEntry() {
	catalogKeeper{c.m}.review()
	s := captureStreams{c}
	s.deleteDropped()
	for _, sc := range c.all {
		s.deliver(sc, nil)
		c.news = c.news || !sc.outbox.Idle()
	}
	c.m.endStep()
	s.release()
}

// loaded completes the loading of a file into a machine that is not in use yet. The loaded keys
// were not recorded as changes, so each capture begins a new epoch. CLIENT TRACKING (the tracker)
// is not notified of the resulting writes to the streams.
func (c Captures) loaded() {
	tracker := c.m.tracker
	c.m.tracker = nil
	c.restartAll(capture.Load)
	c.endEntry()
	c.m.tracker = tracker
}

// format encodes the catalog and the outboxes for a snapshot.
func (c Captures) format() string {
	b := c.m.catalog.Append(nil)
	for _, sc := range c.all {
		b = sc.outbox.Append(b)
	}
	return string(b)
}

// restore decodes the result of format, which may be absent, once the keys have been loaded.
func (c Captures) restore(text string) error {
	s := captureStreams{c}
	s.reindex()
	if s.release(); text == "" {
		return nil
	}
	r := wire.Reader{Rest: []byte(text)}
	cat := catalog.Read(&r)
	c.m.catalog = catalogState{cat, cat.Content()}
	for i := range cat.Captures {
		c.all = append(c.all, newShardCapture(&cat.Captures[i], capture.ReadOutbox(&r)))
	}
	if !r.Done() {
		return fmt.Errorf("%w: field %s is %.80q", ErrSnapshot, auxCaptures, text)
	}
	return nil
}
