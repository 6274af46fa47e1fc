package fsm

import (
	"bytes"
	"slices"
	"strings"

	"github.com/quorate/quorate/fsm/capture"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file records writes for change capture. A capture (CHANGES CREATE) selects keys, and clients
// read their changes from a stream. The changes of one operation form an item. The stream may be in
// another shard, so items wait in an outbox, which is part of this shard's replicated state. If the
// changes cannot be listed, a reset tells the clients to read the keys again.
//
// A key counts as changed if it is announced to WATCH or raises a keyspace event. Its state is read
// once, when the operation ends.
//
// In a cross-shard transaction (KeyLoans.step), the other shards transfer their keys to the one
// that runs it, which records all of its changes (capture_transfer.go).

const (
	maxItemBytes = 16 << 20 // A larger operation is recorded as a reset.

	// MaxBacklog is the size of an outbox above which writes are refused.
	MaxBacklog = 16 << 20
	// overflowBacklog bounds the outbox against changes that cannot be refused.
	overflowBacklog = 16 * MaxBacklog

	// A stream in this shard gets its items at the end of the entry, or at this size.
	earlyDeliveryBytes = 1 << 20
)

// captureSet has a bit for each element of captureState.all.
type captureSet uint64

func (s captureSet) has(i int) bool { return s&(1<<i) != 0 }

// changedKey is a captured key that the running operation has changed.
type changedKey struct {
	db       int
	key      []byte
	captures captureSet
	event    string
	before   *capture.State // Set if the key has expired or was evicted.
	gone     bool           // It has expired, but a cross-shard transaction has yet to remove it.
}

// capturedStep collects the changes of the running operation.
type capturedStep struct {
	keys    []changedKey
	index   map[watchedKey]int // Positions in keys, once there are many.
	flushed captureSet

	names, encoded []byte // Reused buffers.
}

func (s *capturedStep) find(db int, key []byte) *changedKey {
	if len(s.keys) < knob.ManyKeys.Of(manyKeys) {
		for i := range s.keys {
			if k := &s.keys[i]; k.db == db && bytes.Equal(k.key, key) {
				return k
			}
		}
		return nil
	}
	if s.index == nil {
		s.index = map[watchedKey]int{}
	}
	for i := len(s.index); i < len(s.keys); i++ {
		s.index[watchedKey{s.keys[i].db, string(s.keys[i].key)}] = i
	}
	if i, found := s.index[watchedKey{db, string(key)}]; found {
		return &s.keys[i]
	}
	return nil
}

// keep returns a copy of a key's name that is valid until clear. It begins a new buffer instead of
// growing a full one, because the earlier copies would retain every outgrown buffer.
func (s *capturedStep) keep(key []byte) []byte {
	const largestBuffer = 64 << 10
	if len(key) > cap(s.names)-len(s.names) {
		s.names = make([]byte, 0, max(len(key), min(2*cap(s.names), largestBuffer)))
	}
	s.names = append(s.names, key...)
	return s.names[len(s.names)-len(key):]
}

// clear forgets the changes, after they were recorded or rolled back.
func (s *capturedStep) clear() {
	if s.index != nil || cap(s.names)+cap(s.encoded) > knob.KeptBuffer.Of(keepFeed) {
		*s = capturedStep{}
	}
	clear(s.keys)
	s.keys, s.names, s.flushed = s.keys[:0], s.names[:0], 0
}

// matching returns the captures of a key. A capture's stream has none, or it would feed itself.
func (c Captures) matching(db int, key []byte) (set captureSet) {
	for i, sc := range c.all {
		if sc.Matches(db, key) {
			set |= 1 << i
		}
	}
	if set != 0 && c.StreamAt(db, key) != nil {
		return 0
	}
	return set
}

// changed notes a change to a key. It returns nil if this shard does not record it.
func (c Captures) changed(db int, key []byte) *changedKey {
	m, s := c.m, &c.step
	if k := s.find(db, key); k != nil {
		return k
	}
	set := c.matching(db, key)
	if set == 0 || !c.Records() {
		return nil
	}
	// Skip keys that arrive by slot migration, and the results of a cross-shard transaction that
	// another shard has run. The shard that changed them has recorded them.
	foreign := m.owned != nil && !m.serves(int(hashslot.Of(key))) || m.KeyLoans.lentEntry(db, string(key))
	if foreign && !m.KeyLoans.step.has(db, key) {
		return nil
	}
	s.keys = append(s.keys, changedKey{db: db, key: s.keep(key), captures: set, event: "changed"})
	return &s.keys[len(s.keys)-1]
}

// event notes a keyspace event. A miss (class 'm') is no change, and neither is a change to a
// stream's consumer groups alone.
func (c Captures) event(class byte, event string, db int, key []byte) {
	if class == 'm' || strings.HasPrefix(event, "xgroup-") && c.step.find(db, key) == nil {
		return
	}
	if k := c.changed(db, key); k != nil {
		if k.event = event; class != 'x' && class != 'e' {
			k.before = nil
		}
	}
}

// removing saves the state of a key before its expiry (class 'x') or eviction ('e'). The change
// then shows clients what was removed. If another shard has sent only a stand-in for the value, the
// state is taken from that shard's description of the original.
func (c Captures) removing(class byte, db int, key []byte) {
	if len(c.all) == 0 {
		return
	}
	e := c.m.ks.DB(db).Find(hashslot.Of(key), key)
	if e == nil {
		return
	}
	k := c.changed(db, key)
	if k == nil {
		return
	}
	if k.before = c.m.KeyLoans.step.original(db, key); k.before == nil {
		limit := c.valueLimit(k.captures)
		if class == 'e' {
			limit = 0 // Eviction must free memory.
		}
		state := capture.Describe(e, limit)
		state.Value = bytes.Clone(state.Value)
		k.before = &state
	}
}

// valueLimit returns the size of the largest value that any of the captures includes (VALUES).
func (c Captures) valueLimit(set captureSet) (limit int) {
	for i, sc := range c.all {
		if set.has(i) {
			limit = max(limit, int(sc.Values))
		}
	}
	return limit
}

// replaced notes that all keys of a database are gone.
func (c Captures) replaced(db int) {
	for i := range c.step.keys {
		if k := &c.step.keys[i]; k.db == db && k.before == nil {
			k.event = "del"
		}
	}
	for i, sc := range c.all {
		if sc.DB == db && c.Records() {
			c.step.flushed |= 1 << i
		}
	}
}

// record adds the running operation to the outboxes.
func (c Captures) record() {
	if len(c.step.keys) == 0 && c.step.flushed == 0 {
		return
	}
	for i, sc := range c.all {
		changes := c.encode(i)
		if changes == nil {
			continue
		}
		// The shard's rolling digest, by which replicas are compared, covers the changes too.
		c.m.mix(changes)
		backlog := Backlog{c, sc}
		wasHigh := backlog.High()
		sc.outbox.Add(c.m.chain, changes)
		// End the entry after this operation, so that the primary can delay the remaining writes.
		// This uses the mechanism that ends an entry for blocked clients (wait_awaited.go).
		if (!wasHigh && backlog.High() || c.halfSpent()) && c.m.awaited.hashes != nil && c.m.runs.Has(rules.BacklogStops) {
			c.m.awaited.changed = true
		}
		// A capture is inactive until all shards record for it. Nothing is delivered before that,
		// so its full outbox would block writes. restart replaces the outbox's items with a reset.
		if size := sc.outbox.Bytes(); size > overflowBacklog || size > MaxBacklog && !sc.Active {
			c.restart(sc, capture.Overflow)
		}
	}
	c.step.clear()
}

// encode returns the operation's changes for capture i, or nil if there are none.
func (c Captures) encode(i int) []byte {
	s, limit := &c.step, int(c.all[i].Values)
	count := uint64(s.flushed >> i & 1)
	for j := range s.keys {
		count += uint64(s.keys[j].captures >> i & 1)
	}
	if count == 0 {
		return nil
	}
	s.encoded = wire.AppendNumbers(s.encoded[:0], count)
	if s.flushed.has(i) {
		reset := capture.ResetChange(capture.Flush)
		s.encoded = reset.Append(s.encoded)
	}
	for j := range s.keys {
		k := &s.keys[j]
		if !k.captures.has(i) {
			continue
		}
		change := capture.Change{Op: capture.Del, Key: k.key, Event: k.event, State: capture.Missing}
		if e := c.m.ks.DB(k.db).Find(hashslot.Of(k.key), k.key); e != nil && !k.gone {
			change.Op, change.State = capture.Put, capture.Describe(e, limit)
			if c.m.KeyLoans.step.sent(k.db, k.key) == sendsExcerpt {
				// The key's shard has transferred only a part of the value. It does so only if the
				// whole value would not be recorded anyway.
				change.State = capture.Describe(e, 0)
			}
		} else if k.before != nil {
			change.State = k.before.Within(limit)
		}
		if size := len(change.State.Value); size > 0 {
			if c.m.collectIfShort(0); !c.affords(len(s.encoded) + size) {
				change.State = change.State.Within(0)
			}
		}
		if s.encoded = change.Append(s.encoded); len(s.encoded) > maxItemBytes {
			return capture.ResetItem(capture.Oversize)
		}
	}
	return slices.Clone(s.encoded)
}

// settle is called at the end of each operation. It records the operation, and delivers large
// outboxes to streams in this shard.
func (c Captures) settle() {
	if c.m.savepoint != nil {
		return // The operation will be rolled back with its batch.
	}
	c.record()
	s := captureStreams{c}
	for _, sc := range c.all {
		if sc.outbox.Bytes() > knob.EarlyDelivery.Of(earlyDeliveryBytes) && c.m.KeyLoans.step == nil {
			s.deliver(sc, nil)
		}
	}
	s.reindex()
}
