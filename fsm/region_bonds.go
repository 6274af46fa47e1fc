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

// The pieces of a step that has written several slots have a bond, by which other regions know to take them together (region_bundles.go). All such steps of
// an entry share one. A transaction over several groups has its own, which goes back to the lenders with their keys: their pieces are made then.

// ofEntry stands for the bond of the entry, whose parts are counted at its end.
var ofEntry = pieces.Bond{ID: 1}

// ofFlushes is ofEntry for the steps with a flush. It is separate, because some regions do not get it.
var ofFlushes = pieces.Bond{ID: 2}

// endStep binds the effects of a step.
func (e *slotEffects) endStep() {
	step := e.all[min(e.step, len(e.all)):]
	first := slices.IndexFunc(step, slotEffect.binds)
	if slices.ContainsFunc(step, func(one slotEffect) bool { return one.binds() && one.slot != step[first].slot }) {
		bond := ofEntry
		if e.sweeps {
			bond = ofFlushes
		}
		bind(step, bond)
	}
	e.step, e.sweeps = len(e.all), false
}

// binds reports whether the effect can have a bond.
func (one slotEffect) binds() bool { return !one.looks && !one.sweeps }

// bind gives effects a bond, unless they have that of a transaction over several groups.
func bind(some []slotEffect, b pieces.Bond) {
	for i := range some {
		if one := &some[i]; one.binds() && one.bond.Parts == 0 {
			one.bond = b
		}
	}
}

// entryBond returns what ofEntry or ofFlushes stands for. The effects are in the order of their slots.
func (r Region) entryBond(of pieces.Bond) (b pieces.Bond) {
	if of == ofFlushes && !r.m.level.Has(rules.AllKeysLock) {
		return b
	}
	last := -1
	for _, one := range r.m.region.effects.all {
		if one.bond == of && int(one.slot) != last {
			if last = int(one.slot); b.Parts == 0 { // a slot never has the same vector twice
				who := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, uint16(r.State().Life)), one.slot)
				b.ID = xxhash.Sum64(pieces.AppendVector(who, r.Vector(nil, one.slot)))
			}
			b.Parts++
		}
	}
	return b
}

// appendBond appends that of an effect to those of its piece.
func (one slotEffect) appendBond(bonds []pieces.Bond, entry, flushes pieces.Bond) []pieces.Bond {
	b := one.bond
	switch b {
	case ofEntry:
		b = entry
	case ofFlushes:
		b = markFlush(flushes)
	}
	if b.Parts < 2 || slices.Contains(bonds, b) {
		return bonds
	}
	return append(bonds, b)
}

const bondName = "bond"

// bindBorrowing binds what transactions have done here to the keys that their lenders get back changed.
func (r Region) bindBorrowing(b *borrowing, changed [][]HeldKey) {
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
			changed[lender] = append(keys, noteFor(&b.loans[lender], bondName, pieces.AppendBond(nil, bond)))
		}
	}
}

// addChangedSlots adds the slots that a write-back may change, other than by a flush or swap.
func addChangedSlots(slots map[uint16]bool, changed []HeldKey) {
	for _, h := range changed {
		if _, own := ownName(&h); !own {
			slots[hashslot.Of(h.Key)] = true
		}
	}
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

// bindReturn binds the effects from an index on, which are those of a write-back. Other regions wait for
// exactly the slots that the commit has counted, so one without an effect gets an empty change.
func (r Region) bindReturn(from int, changed []HeldKey) {
	e := &r.m.region.effects
	for _, text := range notesIn(changed, bondName) {
		bond, counted := pieces.ReadBond(&wire.Reader{Rest: text}), map[uint16]bool{}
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
			r.noteAside([]byte("{" + hashslot.Tag(slot) + "}"))
		}
		for i := from; i < len(e.all); i++ {
			if counted[e.all[i].slot] {
				bind(e.all[i:i+1], bond)
			}
		}
	}
}

// sweep marks the effects from an index on as those of a flush or swap. They get no bond, because a
// region would have to hold back all slots.
func (e *slotEffects) sweep(from int) {
	for e.sweeps = true; from < len(e.all); from++ {
		e.all[from].sweeps = true
	}
}

// flushMark is the upper half of the ID of a bond whose transaction has a flush.
const flushMark = 0xf1a5f1a5

func markFlush(b pieces.Bond) pieces.Bond {
	b.ID = flushMark<<32 | b.ID>>32
	return b
}

// unbindFlushes removes such bonds. A region at an earlier feature level would hold their pieces back
// until it gives up.
func unbindFlushes(all []pieces.Piece) {
	for i := range all {
		all[i].Bonds = slices.DeleteFunc(all[i].Bonds, func(b pieces.Bond) bool { return b.ID>>32 == flushMark })
	}
}

// noteFor returns a text for a lender, as the value of a key aside that nobody has lent.
func noteFor(lo *Loan, name string, text []byte) HeldKey {
	value := keyspace.NewRawString(text)
	return HeldKey{DB: keyspace.Aside, Key: asideName(nil, hashslot.Of(lo.Keys[0].Key), name), Value: rdb.AppendWholeDump(nil, &value)}
}

// ownName is ownAside for a key between groups.
func ownName(h *HeldKey) (name string, own bool) {
	if h.DB != keyspace.Aside {
		return "", false
	}
	return ownAside(hashslot.Of(h.Key), h.Key)
}

// notesIn returns the texts with a name among keys that have come back.
func notesIn(changed []HeldKey, name string) (texts [][]byte) {
	for i := range changed {
		h := &changed[i]
		if its, own := ownName(h); !own || its != name {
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
