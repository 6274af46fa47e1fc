package fsm

import (
	"encoding/binary"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// Regions replicate their writes as deltas, each with one log entry's changes ("effects") to one
// hash slot. Deltas can arrive separately, so the receiver must know which ones form a transaction.
//
// This file assigns transaction tags (pieces.Bond). If an operation writes several slots, their
// deltas get a common tag, so that other regions apply them atomically (region_bundles.go). All
// such operations of an entry share one tag, except that those with a flush share a second one. A
// cross-shard transaction has its own. A tag has an ID and the number of its slots (Parts), which
// tells the receiver how many deltas to wait for.
//
// In a cross-shard transaction, each participating shard (a lender) locks its keys and transfers
// them (as a Loan) to a coordinating shard. That shard runs the commands, commits, and returns the
// changed keys to each participant in a write-back. The participants create their deltas only then,
// so the tag is sent with the write-backs.
//
// The end of the file implements notes, which carry such metadata among transferred keys.

// tagOfEntry is a placeholder for the entry's tag, whose slots can be counted only at its end.
var tagOfEntry = pieces.Bond{ID: 1}

// tagOfFlushes is tagOfEntry for the other writes of operations that include a flush or swap. It is
// separate, because regions at an earlier feature level must not get it (see unbindFlushes).
var tagOfFlushes = pieces.Bond{ID: 2}

// endStep tags the effects of the operation that has just ended, if they span several slots.
func (e *slotEffects) endStep() {
	step := e.all[min(e.step, len(e.all)):]
	first := slices.IndexFunc(step, slotEffect.binds)
	if slices.ContainsFunc(step, func(one slotEffect) bool { return one.binds() && one.slot != step[first].slot }) {
		bond := tagOfEntry
		if e.sweeps {
			bond = tagOfFlushes
		}
		bind(step, bond)
	}
	e.step, e.sweeps = len(e.all), false
}

// binds reports whether the effect can have a tag. It cannot if it may turn out to change nothing
// (looks), or is itself part of a flush or swap (sweeps).
func (one slotEffect) binds() bool { return !one.looks && !one.sweeps }

// bind tags effects, unless they already have the tag of a cross-shard transaction.
func bind(some []slotEffect, b pieces.Bond) {
	for i := range some {
		if one := &some[i]; one.binds() && one.tag.Parts == 0 {
			one.tag = b
		}
	}
}

// entryTag resolves the placeholder tagOfEntry or tagOfFlushes. The effects must be sorted by slot.
// A tag with fewer than two parts, such as the zero value, is not sent.
func (r Region) entryTag(of pieces.Bond) (b pieces.Bond) {
	if of == tagOfFlushes && !r.m.level.Has(rules.AllKeysLock) {
		return b
	}
	last := -1
	for _, one := range r.m.region.effects.all {
		if one.tag == of && int(one.slot) != last {
			if last = int(one.slot); b.Parts == 0 { // The ID is unique, as a slot's vector never repeats.
				who := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, uint16(r.State().Life)), one.slot)
				b.ID = xxhash.Sum64(pieces.AppendVector(who, r.Vector(nil, one.slot)))
			}
			b.Parts++
		}
	}
	return b
}

// appendTag adds the effect's tag to those of its delta.
func (one slotEffect) appendTag(bonds []pieces.Bond, entry, flushes pieces.Bond) []pieces.Bond {
	b := one.tag
	switch b {
	case tagOfEntry:
		b = entry
	case tagOfFlushes:
		b = markFlush(flushes)
	}
	if b.Parts < 2 || slices.Contains(bonds, b) {
		return bonds
	}
	return append(bonds, b)
}

const tagName = "bond"

// bindTx gives one tag to a cross-shard transaction's effects in this shard and to its write-backs.
// It runs at the coordinating shard, which counts the changed slots of all shards. changed[i] is
// the write-back for the participant of b.loans[i], and gets the tag as a note.
func (r Region) bindTx(b *runningTx, changed [][]HeldKey) {
	e, slots := &r.m.region.effects, map[uint16]bool{}
	for _, keys := range changed {
		addChangedSlots(slots, keys)
	}
	if len(slots) == 0 {
		return
	}
	own := e.all[min(b.effects, len(e.all)):]
	for _, one := range own {
		if one.binds() {
			slots[one.slot] = true
		}
	}
	bond := pieces.Bond{ID: xxhash.Sum64String(b.tx.ID), Parts: uint64(len(slots))}
	if b.allKeys {
		bond = markFlush(bond)
	}
	bind(own, bond)
	for lender, keys := range changed {
		if len(keys) > 0 {
			changed[lender] = append(keys, noteFor(&b.loans[lender], tagName, pieces.AppendBond(nil, bond)))
		}
	}
}

// addChangedSlots adds the slots that a write-back may change, other than by a flush or swap.
func addChangedSlots(slots map[uint16]bool, changed []HeldKey) {
	for _, h := range changed {
		if _, own := metadataName(&h); !own {
			slots[hashslot.Of(h.Key)] = true
		}
	}
	// Besides values, a write-back may have commands for the participant to run
	// (lending_commands.go).
	for _, note := range notesIn(changed, commandsName) {
		_, commands := splitCommands(note)
		eachSent(commands, func(c *sentCommand) {
			c.Uses(func(_ int, key []byte, use Use) {
				if use.Writes {
					slots[hashslot.Of(key)] = true
				}
			})
		})
	}
}

// bindWriteBack runs at a participant that has just applied the write-back changed. It gives the
// transaction's tag to the resulting effects, which are those from an index on.
//
// Other regions wait for one tagged delta from each slot that bindTx has counted, so exactly those
// slots must get the tag. A counted slot may have no effect, for example if a command in the
// write-back has changed nothing. It then gets an empty change, or replication would stall.
func (r Region) bindWriteBack(from int, changed []HeldKey) {
	e := &r.m.region.effects
	for _, text := range notesIn(changed, tagName) {
		bond, counted := pieces.ReadBond(&wire.Reader{Rest: text}), map[uint16]bool{}
		// Below this feature level, a write-back has only values, and all its effects get the tag.
		if !r.m.runs.Has(rules.Delegation) {
			bind(e.all[from:], bond)
			continue
		}
		addChangedSlots(counted, changed)
		missing := maps.Clone(counted)
		for _, one := range e.all[from:] {
			if one.binds() {
				delete(missing, one.slot)
			}
		}
		for _, slot := range slices.Sorted(maps.Keys(missing)) {
			// This is the empty change: it records a hidden key that is named only by the slot's
			// hash tag, so that the slot gets a delta although no client's key has changed.
			r.noteAside([]byte("{" + hashslot.Tag(slot) + "}"))
		}
		for i := from; i < len(e.all); i++ {
			if counted[e.all[i].slot] {
				bind(e.all[i:i+1], bond)
			}
		}
	}
}

// sweep marks the effects from an index on as those of a flush or swap. They get no tag, because a
// region would have to hold back all slots.
func (e *slotEffects) sweep(from int) {
	for e.sweeps = true; from < len(e.all); from++ {
		e.all[from].sweeps = true
	}
}

// flushMark is the upper half of the ID of a tag whose transaction has a flush.
const flushMark = 0xf1a5f1a5

func markFlush(b pieces.Bond) pieces.Bond {
	b.ID = flushMark<<32 | b.ID>>32
	return b
}

// unbindFlushes removes the tags with flushMark. A region at an earlier feature level would hold
// their deltas back until it gives up.
func unbindFlushes(all []pieces.Piece) {
	for i := range all {
		all[i].Bonds = slices.DeleteFunc(all[i].Bonds, func(b pieces.Bond) bool { return b.ID>>32 == flushMark })
	}
}

// noteFor returns a note: named metadata for or from the participant that has transferred the keys
// in lo. It is encoded as one more key, which is hidden, is not locked, and has the slot of the
// first of those keys.
func noteFor(lo *Loan, name string, text []byte) HeldKey {
	value := keyspace.NewRawString(text)
	return HeldKey{DB: keyspace.Aside, Key: metadataKey(nil, hashslot.Of(lo.Keys[0].Key), name), Value: rdb.AppendWholeDump(nil, &value)}
}

// metadataName is parseMetadataKey for a transferred key.
func metadataName(h *HeldKey) (name string, own bool) {
	if h.DB != keyspace.Aside {
		return "", false
	}
	return parseMetadataKey(hashslot.Of(h.Key), h.Key)
}

// notesIn returns the contents of the notes with the given name.
func notesIn(changed []HeldKey, name string) (texts [][]byte) {
	for i := range changed {
		h := &changed[i]
		if its, own := metadataName(h); !own || its != name {
			continue
		}
		value := h.Aside
		if value == nil {
			parsed, err := h.value()
			if err != nil {
				continue
			}
			value = &parsed
		}
		if value.Kind() == keyspace.KindString {
			texts = append(texts, value.Str(nil))
		}
	}
	return texts
}
