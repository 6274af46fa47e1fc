package fsm

import (
	"encoding/binary"
	"strconv"
	"strings"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/slots/hashslot"
)

// Slot migration copies keys to another shard in chunks while clients still write, and finally
// "seals" the slots, which stops serving them. This file migrates large values in parts, one per
// chunk.
//
// The target shard assembles the value under a hidden key (keyspace.Aside) in the same slot, so it
// is included in snapshots and purged with the slot. The last part moves it to its real key. If the
// value changes at the source meanwhile, the copy restarts. A hot key, which keeps changing, is
// copied only once its slot is sealed. That slot migrates separately, and its clients wait as they
// do for MIGRATE in Redis.
//
// Each part holds whole elements, and is added to the value at once. Buffering the bytes of one
// payload would be simpler and independent of types. However, the target would then hold the value
// twice, and block its clients while it decodes up to half a gigabyte.

const (
	partsFrom = 1 << 20   // The memory in bytes from which a value is split.
	partBytes = 512 << 10 // The size of a part. The target's clients wait while it is added.
)

// movedParts is the progress of a value that is being sent in parts.
type movedParts struct {
	key    watchedKey
	frozen *rdb.Parts
	room   int    // The capacity for rdb.Seed, or 0 after the first part.
	head   []byte // The header of each part.
	bytes  int    // The memory of the value.
}

// splits reports whether a value must be sent in parts.
func (o *Outgoing) splits(e *keyspace.Entry) bool {
	return o.InParts && e.MemUsage() >= knob.PartsFrom.Of(partsFrom) && e.Large()
}

// beginParts starts to send a value in parts. It returns false if the key has changed and is
// waiting to be resent ("dirty"), because Outgoing.Again will copy it anyway.
func (o *Outgoing) beginParts(db int, e *keyspace.Entry) bool {
	p := &movedParts{key: watchedKey{db, strings.Clone(e.Key())}, room: 1, head: o.appendHead(nil, partOfKey, db, e), bytes: e.MemUsage()}
	if _, changed := o.dirty[p.key]; changed {
		return false
	}
	if e.Kind() == keyspace.KindString {
		p.room = e.StrLen()
	}
	freezing.Lock()
	p.frozen = rdb.NewParts(e.View()) // Any change makes the key dirty, which ends this copy.
	freezing.Unlock()
	o.parts = p
	return true
}

// partsLeft reports whether a part remains to be sent. If the value has changed, it abandons the
// copy and counts a restart.
func (o *Outgoing) partsLeft() bool {
	if o.parts == nil {
		return false
	}
	if _, changed := o.dirty[o.parts.key]; changed {
		if o.hot == nil {
			o.hot = map[watchedKey]*hotKey{}
		}
		h := o.hot[o.parts.key]
		if h == nil {
			h = &hotKey{}
			o.hot[o.parts.key] = h
		}
		h.changed, h.bytes = h.changed+1, o.parts.bytes
		o.dropParts()
	}
	return o.parts != nil
}

// hotKey describes a key that has changed while it was being sent in parts.
type hotKey struct {
	changed int // The number of abandoned copies.
	bytes   int // The memory of the value.
}

// maxRestarts is the number of abandoned copies after which a key is deferred until the seal.
const maxRestarts = 3

// tooHot reports whether a key is currently deferred.
func (o *Outgoing) tooHot(key watchedKey) bool {
	h := o.hot[key]
	return h != nil && h.changed >= maxRestarts && !o.sealed
}

// Seal records that the slots no longer accept writes. Again then also returns the hot keys.
func (o *Outgoing) Seal() { o.sealed = true }

// Hot returns the slots of the keys that are deferred until the seal, and the memory of their
// values.
func (o *Outgoing) Hot() (slots SlotSet, bytes int) {
	for key := range o.dirty {
		if o.tooHot(key) {
			slot := hashslot.Of([]byte(key.key))
			slots.Add(slot, slot)
			bytes += o.hot[key].bytes
		}
	}
	return slots, bytes
}

// Leave removes slots from this migration step.
func (o *Outgoing) Leave(slots *SlotSet) {
	for i := range o.slots {
		o.slots[i] &^= slots[i]
	}
	for key := range o.dirty {
		if !o.slots.Has(hashslot.Of([]byte(key.key))) {
			delete(o.dirty, key)
		}
	}
	if o.parts != nil && !o.slots.Has(hashslot.Of([]byte(o.parts.key.key))) {
		o.dropParts()
	}
}

func (o *Outgoing) dropParts() {
	if o.parts != nil {
		whileFreezing(o.parts.frozen.Release)
		o.parts = nil
	}
}

// appendPart appends the next part. keys is 1 for the last part, and otherwise 0.
func (o *Outgoing) appendPart(dst []byte) (_ []byte, keys int) {
	p, more := o.parts, false
	dst = binary.AppendUvarint(append(dst, p.head...), uint64(p.room))
	last := len(dst)
	dst = appendSized(append(dst, 0), func(dst []byte) []byte {
		dst, more = p.frozen.Next(dst, knob.ValuePart.Of(partBytes))
		return dst
	})
	if p.room = 0; more {
		return dst, 0
	}
	dst[last] = 1
	o.dropParts()
	return dst, 1
}

// partOp returns the #some or #rest that marks the next RESTORE as a part of a value.
func partOp(room, last uint64) Op {
	word := "#some"
	if last == 1 {
		word = "#rest"
	}
	return internalOp(word, strconv.FormatUint(room, 10))
}

// valuePart holds what #some or #rest states about the next RESTORE.
type valuePart struct {
	room int // The capacity for rdb.Seed in the first part, and otherwise 0.
	last bool
}

// notePart returns the handler of #some or #rest. They have no effect outside of #into.
func notePart(last bool) func(*frame) {
	return func(c *frame) {
		room, err := strconv.Atoi(string(c.Args[1]))
		if c.m.Transfer.bringing && err == nil {
			c.m.Transfer.part = &valuePart{room, last}
		}
		c.OK()
	}
}

// partialValueKey returns the hidden key of the value that is being assembled in a slot. A slot has
// at most one.
func partialValueKey(slot uint16) []byte {
	return keyspace.AsideKey(hashslot.Tag(slot), 0, []byte("moves here"))
}

// forgetParts deletes a slot's partial value, whose copy the source has abandoned.
func (tr *Transfer) forgetParts(slot uint16) {
	if ks := tr.m.ks; ks.DB(keyspace.Aside).Len() > 0 && ks.Delete(keyspace.Aside, slot, partialValueKey(slot)) {
		tr.m.mix(partialValueKey(slot))
	}
}

// takePart is RESTORE for a part of a value.
func (tr *Transfer) takePart(c *frame) {
	part, ks, key := tr.part, tr.m.ks, c.Args[1]
	tr.part = nil
	slot := hashslot.Of(key)
	name := partialValueKey(slot)
	if part.room > 0 {
		tr.forgetParts(slot)
	}
	e := ks.DB(keyspace.Aside).Find(slot, name)
	switch {
	case part.room > 0:
		e = ks.Add(keyspace.Aside, slot, name, rdb.Seed(c.Args[3], part.room))
	case e == nil:
		c.Error(errMissingChunk)
		return
	default:
		ks.Modify(keyspace.Aside, slot, e)
	}
	tr.m.mix(c.Args[3][max(0, len(c.Args[3])-8):])
	if err := rdb.Grow(&e.Value, c.Args[3]); err != nil {
		c.Error(errDumpFormat)
		return
	}
	if part.last {
		v := e.Value
		c.Remove(key)
		at, _ := keyspace.ParseInt(c.Args[2])
		c.Create(c.DB, key, v, at)
		if o, errText := parseRestoreOptions(c.Args); errText == "" {
			c.accessed(key, o.idle, o.frequency)
		}
		ks.Delete(keyspace.Aside, slot, name)
		c.Changed('g', "restore", key)
	}
	c.OK()
}
