package fsm

import (
	"cmp"
	"slices"

	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/knob"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file builds the deltas (pieces.Piece) that other regions receive, one per changed slot and
// log entry. While an entry runs, its changes are collected as effects: the deterministic commands
// that a Redis replica would receive, which the feed (feed.go) reports. At its end, makePieces
// groups them by slot.
//
// If only one region writes, a delta consists of those effects, which the other region runs on the
// same state as this one did. However, that region may keep each slot in a different shard, and
// apply its deltas at a different time. An effect may therefore use only one slot, and effects with
// keys in several slots are split.
//
// If several regions write (RegionState.Merges), deltas are built from mutation records instead,
// which name the elements that a command has changed (region_mutations.go). They are collected in
// the same way.

// largestDelta limits the size of one effect, and twice that limits all deltas of an entry. A delta
// that exceeds either has no body, and its receiver copies the whole slot instead. Larger values
// are not even serialized.
const largestDelta = converge.LargestPiece

// slotEffects are the effects of the running entry.
type slotEffects struct {
	all       []slotEffect
	text      []byte
	functions bool // The function libraries changed. They belong to no slot.
	step      int  // The index in all of the running operation's first effect.
	sweeps    bool // The running operation affects all keys.
}

// slotEffect locates a command or mutation record for one slot in slotEffects.text. An empty range
// means that the slot changed in a way that no command describes.
type slotEffect struct {
	slot     uint16
	from, to int
	borrowed bool        // The key is another shard's, and the record returns with it.
	looks    bool        // The record may result in no change.
	sweeps   bool        // It is part of a flush or swap.
	tag      pieces.Bond // The transaction tag; see region_tx_tags.go.
}

// listen subscribes to the entry's effects if there are regions, and unsubscribes otherwise. The
// feed exists only while it has a consumer, such as a Redis replica. If there is none, listen
// installs a mute feed, which reports the effects to tap without buffering them.
func (r Region) listen() {
	m := r.m
	has := r.State().Has()
	if has && m.feed == nil {
		m.feed = &m.region.quiet
		m.feed.mute = true
	}
	switch {
	case m.feed == nil:
	case !has && m.feed.mute:
		m.feed = nil
	case !has:
		m.feed.tap, m.feed.ends = nil, nil
	case m.feed.tap == nil:
		m.feed.tap, m.feed.ends = r.effect, m.region.effects.endStep
	}
}

// stamps reports whether a change to the key is this shard's own, and so gets a timestamp here. The
// shard must serve the slot, or have sealed it for a migration. The change must not come from
// another region or a followed server (streaming), nor be to a key that another shard has
// transferred here for the running transaction.
func (r Region) stamps(db int, slot uint16, key []byte) bool {
	m := r.m
	held := m.serves(int(slot)) || m.Transfer.sealed != nil && m.Transfer.sealed.Has(slot)
	return held && r.State().Has() && !m.streaming && !m.KeyLoans.step.has(db, key)
}

// note records a command as an effect on the slot of key.
func (r Region) note(db int, key []byte, args ...[]byte) {
	if slot := hashslot.Of(key); r.stamps(db, slot, key) {
		r.m.region.effects.add(slot, db, args)
	}
}

func (e *slotEffects) add(slot uint16, db int, args [][]byte) {
	size := 0
	for _, a := range args {
		size += len(a)
	}
	from := len(e.text)
	if e.takes(size) {
		e.text = pieces.AppendCommand(e.text, db, args...)
	}
	e.all = append(e.all, slotEffect{slot: slot, from: from, to: len(e.text)})
}

// takes reports whether an effect of that size is within the limits of largestDelta.
func (e *slotEffects) takes(size int) bool {
	return size <= largestDelta && len(e.text)+size <= 2*largestDelta
}

// noteWhole records the entire current state of a key as an effect.
func (r Region) noteWhole(db int, key []byte) {
	slot := hashslot.Of(key)
	if !r.stamps(db, slot, key) {
		return
	}
	if e := r.m.ks.DB(db).Find(slot, key); e != nil && !r.m.region.effects.takes(e.MemUsage()) {
		r.m.region.effects.all = append(r.m.region.effects.all, slotEffect{slot: slot})
		return
	}
	h := r.m.dumpKey(db, key)
	r.m.region.effects.add(slot, db, h.op().Args)
}

// noteFlush records that a database is about to be emptied.
func (r Region) noteFlush(db int) {
	if !r.State().Has() {
		return
	}
	defer r.m.region.effects.sweep(len(r.m.region.effects.all))
	for slot := range uint16(hashslot.Count) {
		switch {
		case r.m.ks.DB(db).Slot(slot).Len() == 0, !r.stamps(db, slot, nil):
		case r.State().Merges():
			r.addRecord(slot, db, nil, converge.Flush(), false)
		default:
			r.m.region.effects.add(slot, db, nil)
		}
	}
}

// effect receives each effect from the feed, after the change has been made. It ignores the effect
// if region.said is set, as when the command has recorded its own mutations.
func (r Region) effect(db int, args [][]byte) {
	cmd := findWrite(args)
	if cmd == nil || r.m.streaming || r.m.region.said { // cmd is nil for PUBLISH.
		return
	}
	var buf [16]int
	keys, _ := cmd.AppendKeys(buf[:0], args)
	if len(keys) == 0 {
		r.keyless(cmd)
		return
	}
	op, first := Op{Cmd: cmd, Args: args, DB: db}, args[keys[0]]
	if r.State().Merges() {
		(&effect{r, cmd, args, db}).recordMutations(first)
		return
	}
	if len(keys) == 1 || !op.looksUp() && !slices.ContainsFunc(keys[1:], func(i int) bool { return hashslot.Of(args[i]) != hashslot.Of(first) }) {
		r.note(db, first, args...)
		return
	}
	// The command may use several slots. Send it as single-key commands if it can be split, and
	// otherwise send the keys that it has written in full.
	if cmd.Split != nil {
		cmd.Split(&effect{r, cmd, args, db}, args)
		return
	}
	op.commandUses(seesValue, func(db int, key []byte, use Use) {
		if use.Writes {
			r.noteWhole(db, key)
		}
	})
}

func (r Region) keyless(cmd *Command) {
	e := &r.m.region.effects
	switch {
	case cmd.Name == "FLUSHALL", cmd.Name == "FLUSHDB": // See noteFlush.
	case cmd.Group == "scripting":
		e.functions = true
	default: // SWAPDB
		r.noteAllSlots()
	}
}

// noteAllSlots makes the other regions copy every slot.
func (r Region) noteAllSlots() {
	e := &r.m.region.effects
	defer e.sweep(len(e.all))
	for slot := range uint16(hashslot.Count) {
		if r.stamps(0, slot, nil) {
			e.all = append(e.all, slotEffect{slot: slot})
		}
	}
}

// noteAside records a change to client data in the hidden metadata database. It is replicated like
// any other key.
func (r Region) noteAside(key []byte) {
	switch {
	case r.m.region.said:
	case r.State().Merges():
		r.record(keyspace.Aside, key, converge.Replace())
	case r.State().Has():
		r.noteWhole(keyspace.Aside, key)
	}
}

// back discards all but the first n effects, whose text has the given length. It is called when a
// script or transaction is rolled back.
func (e *slotEffects) back(n, bytes int) {
	e.all, e.text, e.step = e.all[:n], e.text[:bytes], min(e.step, n)
}

// makePieces builds a timestamped delta for each slot that the entry has changed, and adds the
// deltas to the buffer of recent ones, from which other regions fetch them.
func (r Region) makePieces() {
	m := r.m
	e := &m.region.effects
	if len(e.all) == 0 && !e.functions {
		return
	}
	slices.SortStableFunc(e.all, func(a, b slotEffect) int { return cmp.Compare(a.slot, b.slot) })
	var body []byte
	made := make([]byte, 0, min(len(e.text), largestDelta)+24*len(e.all))
	merges, bond, flushes := r.State().Merges(), r.entryTag(tagOfEntry), r.entryTag(tagOfFlushes)
	for rest := e.all; len(rest) > 0; {
		p, whole := pieces.Piece{Slot: rest[0].slot}, true
		for body = body[:0]; len(rest) > 0 && rest[0].slot == p.Slot; rest = rest[1:] {
			one := e.text[rest[0].from:rest[0].to]
			if whole = merges || whole && len(one) > 0 && len(made)+len(body)+len(one) <= 2*largestDelta; whole {
				body = append(body, one...)
			}
			p.Writes, p.Bonds = p.Writes+1, rest[0].appendTag(p.Bonds, bond, flushes)
		}
		if merges {
			r.stampMutations(&p, body)
		} else if r.stampEffects(&p); whole {
			p.Body = body
		}
		if len(made)+len(p.Body) > 2*largestDelta {
			p.Body = nil
		}
		if p.Writes > 0 {
			made = p.Append(made)
		}
	}
	m.region.recent.Scale(m.ks.Used())
	m.region.recent.Add(m.index, m.now, made)
	if *e = (slotEffects{all: e.all[:0], text: e.text[:0]}); cap(e.text) > knob.KeptBuffer.Of(keepFeed) || cap(e.all) > hashslot.Count {
		*e = slotEffects{}
	}
}

// stampEffects sets the timestamps of a delta if only one region writes. The delta advances the
// slot from its newest timestamp (Before) to a new one, which is entered in the slot's version
// vector.
func (r Region) stampEffects(p *pieces.Piece) {
	var room [4]stamp.Seen
	v := r.Vector(room[:0], p.Slot)
	p.Before = v.Newest()
	p.Stamp = stamp.Next(r.m.now, p.Before, r.State().Life)
	r.setVector(p.Slot, v.With(p.Stamp, p.Writes))
}
