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

// Outgoing copies the keys of migrating slots while this shard continues to serve them. Next scans
// the slots once, and Again then resends the keys that have changed. It is not replicated, and ends
// if the primary changes.
//
// A large value is sent in parts, and starts again if it changes meanwhile. A key for which that
// keeps happening is "hot". It is put off until the slots are sealed, which means that the shard
// has stopped serving them (migration_large_values.go).
//
// The alternative was to stream the write commands, as for a Redis replica. They would have to be
// ordered against the scan, and a counter that is incremented a thousand times would be sent a
// thousand times.
//
// Next and Again need the shard's read lock. An Outgoing is not safe for concurrent use.
type Outgoing struct {
	m     *Machine
	slots SlotSet
	db    int                     // The database being scanned.
	slot  int                     // The slot being scanned.
	at    int                     // Its remaining keys, or -1 before its scan.
	dirty map[watchedKey]struct{} // Changed keys that Again must send.
	lost  bool                    // The copy was aborted, and misses changes.

	// InParts means that the target accepts large values in parts; see migration_large_values.go.
	InParts   bool
	parts     *movedParts            // The value that is being sent in parts, or nil.
	hot       map[watchedKey]*hotKey // The large values whose copy had to start again.
	sealed    bool                   // The slots no longer accept writes.
	sentEpoch uint64                 // The last sent version of the region's role; see Next.

	scriptsSent int            // the length of the script cache's prefix that was sent: see script_moved.go
	lastScript  *script.Script // the last script of that prefix
}

// copyAgain marks a key as dirty if its slot is being copied. It is for the changes that bypass
// Machine.modified, such as those to hidden metadata keys.
func (tr *Transfer) copyAgain(db int, key []byte) {
	if tr.outgoing != nil {
		tr.outgoing.changed(db, key)
	}
}

// BeginOutgoing starts to copy slots, and aborts any earlier copy. It needs exclusive access.
func (tr *Transfer) BeginOutgoing(slots *SlotSet) *Outgoing {
	if tr.outgoing != nil {
		tr.outgoing.lose()
	}
	tr.outgoing = &Outgoing{m: tr.m, slots: *slots, at: -1, dirty: map[watchedKey]struct{}{}}
	return tr.outgoing
}

// End stops the copy. It needs exclusive access.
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

// Dirty returns the number of keys that Again has to send, excluding hot keys that are put off.
func (o *Outgoing) Dirty() int {
	n := len(o.dirty)
	for key := range o.hot {
		if _, changed := o.dirty[key]; changed && o.tooHot(key) {
			n--
		}
	}
	return n
}

// ErrOutgoingLost means that changes were missed, so the copy must restart.
var ErrOutgoingLost = errors.New("the state was replaced while keys were copied")

// Next appends keys until dst has about the given size, and returns their number. It appends at
// least one key or part, if any remain. more is false once the scan is complete.
//
// A slot is scanned backwards. A deletion moves the slot's last key into the gap, so a key may be
// sent twice, but is never skipped.
//
// If the server is one of several regions, a chunk of Next or Again starts with this region's role
// whenever that has changed (appendStanding). The target might otherwise accept writes to the slots
// after another region has become the primary region.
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
			// The hidden metadata database comes last. Keys of databases created later are dirty.
			o.db = keyspace.Aside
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
					continue // The key is dirty, so Again will send it.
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
			return dst, 1, true, nil // The value has changed. Let other keys go first.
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
			dst = appendField(appendKind(dst, deletedKey, key.db), []byte(key.key))
		}
		keys++
	}
	return dst, keys, false, nil
}

// Each call of Next or Again produces a chunk. These are the kinds of records in it:
//
//	deletedKey  name
//	wholeKey    name, expiry, length (8 bytes), payload of rdb.AppendWholeDump
//	partOfKey   like wholeKey, with two numbers before the length: the capacity for rdb.Seed
//	            (0 except in the first part), and 1 in the last part or else 0
//
// For a database other than 0, inOtherDB is added to the kind, and the database precedes the name.
const (
	deletedKey byte = iota
	wholeKey
	inOtherDB
	_
	partOfKey
)

// scriptTimeKind is followed by the source shard's script time instead of a key. That is the
// counter from which TIME gives each logged script a unique microsecond. The target continues from
// it, so that scripts on the moved keys do not see a time twice. See script_time.go.
const scriptTimeKind byte = 8

// capturesKind is followed by a CaptureMessage instead of a key. Once the slots are sealed, it
// gives the target the definitions of indexes and change captures (CHANGES), and tells it which
// captured changes must be delivered before its own.
const capturesKind byte = 10

// appendScriptTime appends the shard's script time once no script can use the slots any more.
func (o *Outgoing) appendScriptTime(dst []byte) []byte {
	if !o.sealed || o.m.Scripting.lastMicros == 0 {
		return dst
	}
	return binary.AppendUvarint(append(dst, scriptTimeKind), uint64(o.m.Scripting.lastMicros))
}

// accessedKey is a flag in the kind, from rules.KeepsForm on. It means that the idle time in
// seconds and the LFU counter follow the expiry. Each is incremented by one, and 0 means unknown.
const accessedKey byte = 1 << 7

// appendKind appends the kind of a record, and its database unless that is 0.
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

// appendHead appends the kind, name, expiry and access data of a key.
func (o *Outgoing) appendHead(dst []byte, kind byte, db int, e *keyspace.Entry) []byte {
	if o.m.level.Has(rules.KeepsForm) {
		kind |= accessedKey
	}
	dst = appendField(appendKind(dst, kind, db), []byte(e.Key()))
	dst = binary.AppendUvarint(dst, uint64(e.ExpireAt()))
	if kind&accessedKey != 0 {
		usage := o.m.usageAt(o.m.now, true)(e)
		dst = binary.AppendUvarint(binary.AppendUvarint(dst, uint64(usage.Idle+1)), uint64(usage.Frequency+1))
	}
	return dst
}

// appendSized appends a payload after its 8-byte length. The payload may be large, so it is written
// in place.
func appendSized(dst []byte, payload func([]byte) []byte) []byte {
	at := len(dst)
	dst = payload(append(dst, make([]byte, 8)...))
	binary.BigEndian.PutUint64(dst[at:], uint64(len(dst)-at-8))
	return dst
}

func appendField(dst, piece []byte) []byte {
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

// Libraries returns the code of the function libraries. They belong to no slot, so a migration
// sends them to the target separately from the keys.
func (tr *Transfer) Libraries() []string { return tr.m.libraries.codes() }

// ReplaceLibraries returns the operations that replace all function libraries of a shard. There are
// two Lua engines, and the feature level selects one (script_engine.go). Unlike FUNCTION LOAD,
// FUNCTION RESTORE also accepts a library that only the other engine can load.
func ReplaceLibraries(codes []string) []Op {
	args := [][]byte{[]byte("FUNCTION"), []byte("RESTORE"), rdb.AppendFunctions(nil, codes), []byte("FLUSH")}
	return []Op{{Tx: []Op{{Cmd: findWrite(args), Args: args, Slot: -1}}, Slot: -1}}
}
