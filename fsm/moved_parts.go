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

// A large value moves to another group in parts, one piece of its own for each. There it grows aside (keyspace.Aside) in the slot of its key, with which
// it is in snapshots, and goes when the slot's keys do; the last part gives it to its key. If it changes on its way it is copied anew. One that changes
// each time is left until nobody can change it, and its slot moves alone: clients wait for it, as they do for MIGRATE of Redis.
//
// Each part has elements, and is added at once to what has come before. The other choice was to put bytes of one payload aside, and to read them as a
// value with the last. That is less to write, and works without looking at types. But the group that gets the key would have it
// twice in memory in the end, and its clients would wait while half a gigabyte becomes a hash.

const (
	partsFrom = 1 << 20   // bytes of memory that a value takes which is worth parts
	partBytes = 512 << 10 // of one part: the other group's clients wait while it is added
)

// movedParts is a value on its way.
type movedParts struct {
	key    watchedKey
	frozen *rdb.Parts
	room   int    // what Seed wants; 0 behind the first part
	head   []byte // what stands before each part
	bytes  int    // that the value takes
}

// splits reports whether a value goes in parts.
func (o *Outgoing) splits(e *keyspace.Entry) bool {
	return o.InParts && e.MemUsage() >= knob.PartsFrom.Of(partsFrom) && e.Large()
}

// beginParts begins with a key that goes in parts. False: it has changed already, and is copied later anyway.
func (o *Outgoing) beginParts(db int, e *keyspace.Entry) bool {
	p := &movedParts{key: watchedKey{db, strings.Clone(e.Key())}, room: 1, head: o.appendHead(nil, partOfKey, db, e), bytes: e.MemUsage()}
	if _, changed := o.dirty[p.key]; changed {
		return false
	}
	if e.Kind() == keyspace.KindString {
		p.room = e.StrLen()
	}
	freezing.Lock()
	p.frozen = rdb.NewParts(e.View()) // whatever changes it makes it dirty
	freezing.Unlock()
	o.parts = p
	return true
}

// partsLeft reports whether there is a next part. If the value has changed there isn't.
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

// hotKey is a key that has changed while its value was on its way.
type hotKey struct {
	changed int // times
	bytes   int // that the value takes
}

// mostChanges is how often a value may change on its way before it is left until the end.
const mostChanges = 3

// tooHot reports whether a key is left until the end, and that isn't now.
func (o *Outgoing) tooHot(key watchedKey) bool {
	h := o.hot[key]
	return h != nil && h.changed >= mostChanges && !o.sealed
}

// Seal says that nobody changes the keys any more: Again has all that are left.
func (o *Outgoing) Seal() { o.sealed = true }

// Hot returns the slots of keys that change too often to be copied before, and the bytes that their values take.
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

// Leave has slots stay for now.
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
		freezing.Lock()
		o.parts.frozen.Release()
		freezing.Unlock()
		o.parts = nil
	}
}

// appendPart appends the next part. The key counts with the last.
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

// partOp returns the line that says that the RESTORE behind it has a part of a value.
func partOp(room, last uint64) Op {
	word := "#some"
	if last == 1 {
		word = "#rest"
	}
	return internalOp(word, strconv.FormatUint(room, 10))
}

// valuePart is what a line says of the RESTORE behind it.
type valuePart struct {
	room int // what Seed wants, with the first part; else 0
	last bool
}

// notePart returns the implementation of #some and #rest. Outside of a move they do nothing.
func notePart(last bool) func(*frame) {
	return func(c *frame) {
		room, err := strconv.Atoi(string(c.Args[1]))
		if c.m.Transfer.bringing && err == nil {
			c.m.Transfer.part = &valuePart{room, last}
		}
		c.OK()
	}
}

// growing returns the name of the value that grows in a slot. There is one at the most.
func growing(slot uint16) []byte {
	return keyspace.AsideKey(hashslot.Tag(slot), 0, []byte("moves here"))
}

// forgetParts deletes what has come of a value that has changed since.
func (tr *Transfer) forgetParts(slot uint16) {
	if ks := tr.m.ks; ks.DB(keyspace.Aside).Len() > 0 && ks.Delete(keyspace.Aside, slot, growing(slot)) {
		tr.m.mix(growing(slot))
	}
}

// takePart is RESTORE for a part of a value.
func (tr *Transfer) takePart(c *frame) {
	part, ks, key := tr.part, tr.m.ks, c.Args[1]
	tr.part = nil
	slot := hashslot.Of(key)
	name := growing(slot)
	if part.room > 0 {
		tr.forgetParts(slot)
	}
	e := ks.DB(keyspace.Aside).Find(slot, name)
	switch {
	case part.room > 0:
		e = ks.Add(keyspace.Aside, slot, name, rdb.Seed(c.Args[3], part.room))
	case e == nil:
		c.Error(errNoPiece)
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
