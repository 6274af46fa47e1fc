package fsm

import (
	"encoding/binary"
	"errors"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Outgoing copies the keys of slots for another group, while this one goes on serving them. It walks the slots, and then
// copies again what has changed since it was there. No part of the replicated state: it ends with the leadership.
//
// A stream of the changes themselves was the other choice (feed). It would need their order kept against the walk, and a
// counter that is incremented a thousand times would be sent a thousand times.
//
// Next needs the machine for reading, alone among those who use the Outgoing.
type Outgoing struct {
	m     *Machine
	slots SlotSet
	db    int                     // that is walked
	slot  int                     // of it
	at    int                     // keys of it that are still to come, -1: not begun
	dirty map[watchedKey]struct{} // changed since the copying began
	lost  bool                    // changes were missed

	// InParts says that the other group takes large values in parts: see moved_parts.go.
	InParts bool
	parts   *movedParts // of the key whose value is on its way; nil: of none
	hot     map[watchedKey]*hotKey
	sealed  bool   // see Seal
	told    uint64 // the epoch of the last standing that was sent: see region.go

	scriptsSent int            // the length of the script cache's prefix that was sent: see script_moved.go
	lastScript  *script.Script // the last script of that prefix
}

// copyAgain has a key that has changed copied once more, if its slot is on its way to another group. For what counts as a change
// everywhere modified does that.
func (tr *Transfer) copyAgain(db int, key []byte) {
	if tr.outgoing != nil {
		tr.outgoing.changed(db, key)
	}
}

// BeginOutgoing begins to copy slots. Another one that is there is lost. It needs the machine alone.
func (tr *Transfer) BeginOutgoing(slots *SlotSet) *Outgoing {
	if tr.outgoing != nil {
		tr.outgoing.lose()
	}
	tr.outgoing = &Outgoing{m: tr.m, slots: *slots, at: -1, dirty: map[watchedKey]struct{}{}}
	return tr.outgoing
}

// End ends the copying. It needs the machine alone.
func (o *Outgoing) End() {
	if o.m.Transfer.outgoing == o {
		o.m.Transfer.outgoing = nil
	}
	o.lose()
}

func (o *Outgoing) lose() {
	o.dropParts()
	o.lost, o.dirty = true, nil
}

func (o *Outgoing) changed(db int, key []byte) {
	if !o.lost && o.slots.Has(hashslot.Of(key)) {
		o.dirty[watchedKey{db, string(key)}] = struct{}{}
	}
}

// Dirty returns how many keys have changed since they were copied, but for those that change too often: see Hot.
func (o *Outgoing) Dirty() int {
	n := len(o.dirty)
	for key := range o.hot {
		if _, changed := o.dirty[key]; changed && o.tooHot(key) {
			n--
		}
	}
	return n
}

// ErrOutgoingLost says that changes were missed: the copying has to begin anew.
var ErrOutgoingLost = errors.New("the state was replaced while keys were copied")

// Next appends the next keys to dst, about so many bytes and at least one, and returns how many. more is false when
// all slots are copied but for what Again has.
//
// A slot is walked from its last key to its first: whatever is deleted meanwhile, no key moves to a place that is still to come but
// from one that is.
func (o *Outgoing) Next(dst []byte, bytes int) (_ []byte, keys int, more bool, err error) {
	if o.lost {
		return dst, 0, false, ErrOutgoingLost
	}
	dst = o.appendStanding(dst)
	if o.partsLeft() {
		dst, keys = o.appendPart(dst)
		return dst, keys, true, nil
	}
	var warmer keyspace.Warmer
	for {
		if o.db >= o.m.ks.Databases() {
			o.db = keyspace.Aside // the last one; keys of databases that come later are changes
		}
		for ; o.slot < hashslot.Count && o.m.ks.DB(o.db).Len() > 0; o.slot++ {
			if !o.slots.Has(uint16(o.slot)) {
				continue
			}
			d := o.m.ks.DB(o.db).Slot(uint16(o.slot))
			if o.at < 0 {
				o.at = d.Len()
			}
			for o.at = min(o.at, d.Len()); o.at > 0; o.at-- {
				if keys > 0 && len(dst) >= bytes {
					return dst, keys, true, nil
				}
				warmer.WalkBack(d, o.at-1)
				e := d.At(o.at - 1)
				if o.splits(e) {
					if keys > 0 {
						return dst, keys, true, nil
					}
					if o.beginParts(o.db, e) {
						o.at--
						dst, keys = o.appendPart(dst)
						return dst, keys, true, nil
					}
					continue // it has changed, and comes with what has
				}
				dst = o.append(dst, o.db, e)
				keys++
			}
			o.at = -1
		}
		if o.db == keyspace.Aside {
			return dst, keys, false, nil
		}
		o.db, o.slot, o.at = o.db+1, 0, -1
	}
}

// Again is Next for keys that have changed since they were copied, deleted ones included.
func (o *Outgoing) Again(dst []byte, bytes int) (_ []byte, keys int, more bool, err error) {
	if o.lost {
		return dst, 0, false, ErrOutgoingLost
	}
	dst = o.appendCaptures(o.appendScriptTime(o.appendStanding(dst)))
	if o.parts != nil {
		if !o.partsLeft() {
			return dst, 1, true, nil // it has changed meanwhile: others get their turn first
		}
		dst, keys = o.appendPart(dst)
		return dst, keys, o.parts != nil || o.Dirty() > 0, nil
	}
	for key := range o.dirty {
		if o.tooHot(key) {
			continue
		}
		e := o.m.ks.DB(key.db).Find(hashslot.Of([]byte(key.key)), []byte(key.key))
		large := e != nil && o.splits(e)
		if keys > 0 && (large || len(dst) >= bytes) {
			return dst, keys, true, nil
		}
		if delete(o.dirty, key); large {
			o.beginParts(key.db, e)
			dst, keys = o.appendPart(dst)
			return dst, keys, o.parts != nil || o.Dirty() > 0, nil
		}
		if e != nil {
			dst = o.append(dst, key.db, e)
		} else {
			dst = appendPiece(appendKind(dst, goneKey, key.db), []byte(key.key))
		}
		keys++
	}
	return dst, keys, false, nil
}

// Kinds of what is on its way: a deleted key, which is followed by its name, and one with its value, which is followed by the name, when
// it expires, and the length (8 bytes) and payload of rdb.AppendWholeDump. Keys of other databases than 0 have the number of theirs behind the kind:
// only a server in plain mode has them, and all of its nodes know that.
//
// A part of a value has two numbers more in front of the length: what rdb.Seed needs for the first or 0, and 1 for the last.
const (
	goneKey byte = iota
	wholeKey
	inOtherDB // with one of the others
	_
	partOfKey
)

// scriptTimeKind is followed by the source shard's script time instead of a key: see script_time.go.
const scriptTimeKind byte = 8

// capturesKind is followed by a CaptureMessage instead of a key.
const capturesKind byte = 10

// appendScriptTime appends the shard's script time once no script can use the slots any more.
func (o *Outgoing) appendScriptTime(dst []byte) []byte {
	if !o.sealed || o.m.Scripting.lastMicros == 0 {
		return dst
	}
	return binary.AppendUvarint(append(dst, scriptTimeKind), uint64(o.m.Scripting.lastMicros))
}

// accessedKey is added to the kind of a key with a value if what is known about the accesses to it stands behind its expiry: for how
// many seconds there was none, and the counter of how many there were, each plus one, or 0. From rules.KeepsForm on.
const accessedKey byte = 1 << 7

// appendKind appends what is said before the name of a key.
func appendKind(dst []byte, kind byte, db int) []byte {
	if db == 0 {
		return append(dst, kind)
	}
	return binary.AppendUvarint(append(dst, kind+inOtherDB), uint64(db))
}

// append appends a key with its value.
func (o *Outgoing) append(dst []byte, db int, e *keyspace.Entry) []byte {
	dst = o.appendHead(dst, wholeKey, db, e)
	return appendSized(dst, func(dst []byte) []byte { return rdb.AppendWholeDump(dst, &e.Value) })
}

// appendHead appends what stands before the payload of a whole value.
func (o *Outgoing) appendHead(dst []byte, kind byte, db int, e *keyspace.Entry) []byte {
	if o.m.level.Has(rules.KeepsForm) {
		kind |= accessedKey
	}
	dst = appendPiece(appendKind(dst, kind, db), []byte(e.Key()))
	dst = binary.AppendUvarint(dst, uint64(e.ExpireAt()))
	if kind&accessedKey != 0 {
		usage := o.m.usageAt(o.m.now, true)(e)
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(usage.Idle+1)), uint64(usage.Frequency+1))
	}
	return dst
}

// appendSized appends a payload behind its length, in its place at once: it may be large.
func appendSized(dst []byte, payload func([]byte) []byte) []byte {
	at := len(dst)
	dst = payload(append(dst, make([]byte, 8)...))
	binary.BigEndian.PutUint64(dst[at:], uint64(len(dst)-at-8))
	return dst
}

func appendPiece(dst, piece []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(piece))), piece...)
}

// KeysIn returns how many keys there are in slots.
func (tr *Transfer) KeysIn(slots *SlotSet) (n int) {
	slots.Ranges(func(first, last uint16) {
		for s := int(first); s <= int(last); s++ {
			n += tr.m.ks.HeldInSlot(uint16(s))
		}
	})
	return n
}

// Libraries returns the code of the function libraries.
func (tr *Transfer) Libraries() []string { return tr.m.libraries.codes() }

// ReplaceLibraries returns the steps by which a group has these function libraries and no others.
// Unlike FUNCTION LOAD, FUNCTION RESTORE accepts a library that only the other Lua engine can load.
func ReplaceLibraries(codes []string) []Op {
	args := [][]byte{[]byte("FUNCTION"), []byte("RESTORE"), rdb.AppendFunctions(nil, codes), []byte("FLUSH")}
	return []Op{{Tx: []Op{{Cmd: findWrite(args), Args: args, Slot: -1}}, Slot: -1}}
}
