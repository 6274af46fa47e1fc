package fsm

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/converge"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
	"github.com/quorate/quorate/internal/wire"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// In an active-active database, several regions write to the same keys. They exchange deltas, each
// with one log entry's changes to one hash slot. A region that cannot apply a delta fetches a full
// copy of the slot instead. This file merges both with the local data as CRDTs (package converge),
// and builds the deltas of local writes.
//
// Incoming data is logged as a transaction, which an Arrival builds and an arriving applies on
// every replica. Internal commands ("markers") say what each part of it contains. This file adds
// these markers to those of region_apply.go:
//
//	#deltas
//	    the following SET holds deltas; each is merged only if the slot has all writes that
//	    its region had seen
//	#blend <slot> <parts> <digest>
//	    merges a full copy (origin, vector and body) from the following SET or from staged parts
//	#tidy <slot>
//	    removes the obsolete CRDT metadata for which this region is responsible
//
// A slot's version vector records which writes of each region it contains. Its origin is the
// timestamp of the data that it had before the database became active-active.

// marksHost implements converge.Host. "Marks" are the timestamps and other CRDT metadata of keys.
type marksHost struct {
	Region
	arriving *arriving // Nil if Run is not needed.
}

// slot returns a slot for package converge.
func (r Region) slot(slot uint16, a *arriving) *converge.Slot {
	var room [4]stamp.Seen
	s := r.State()
	_, origin := r.vectorAndOrigin(room[:0], slot)
	return &converge.Slot{Host: marksHost{r, a}, Keyspace: r.m.ks, Number: slot, Origin: origin, Life: s.Life, Inherits: s.Homes.Inherits, Now: r.m.now,
		Level: r.m.runs, DefersExpiry: r.m.runs.Has(rules.DeferredExpiry), SignsZeros: r.m.runs.Has(rules.SignedZeroScores)}
}

// Changed adds a changed metadata key to the digest by which replicas are compared, and makes a
// slot migration in progress copy the key again.
func (h marksHost) Changed(name []byte) {
	h.m.mix(name)
	h.m.Transfer.copyAgain(keyspace.Aside, name)
}

// Run runs a command on behalf of a merge. It may be part of a patch: a write that is replicated as
// commands to repeat, instead of as a value. Run ignores this region's limit for the length of
// strings. The other region has accepted the write, and a patch that fails halfway cannot be
// undone.
func (h marksHost) Run(db int, args [][]byte) bool {
	if limit := &h.m.ks.Limits.ProtoMaxBulkLen; h.m.runs.Has(rules.UnlimitedPatches) {
		defer func(own int) { *limit = own }(*limit)
		*limit = keyspace.MaxString
	}
	return h.arriving.runAll(0, []Op{{Cmd: findWrite(args), Args: args, DB: db, Slot: -1}})
}

// ExpireAt returns the expiry of a key. While a cross-shard transaction has locked the key, that is
// stored in the lock instead of the entry.
func (h marksHost) ExpireAt(db int, e *keyspace.Entry) int64 {
	if loans := &h.m.KeyLoans; loans.lentEntry(db, e.Key()) {
		return loans.locked[watchedKey{db, e.Key()}].expireAt
	}
	return e.ExpireAt()
}

func (h marksHost) EachKey(slot uint16, visit func(db int, key []byte)) { h.eachKey(slot, visit) }

// dropMarks deletes the CRDT metadata of a slot's keys.
func (r Region) dropMarks(slot uint16) {
	var names [][]byte
	for d, i := r.m.ks.DB(keyspace.Aside).Slot(slot), 0; i < d.Len(); i++ {
		key := []byte(d.At(i).Key())
		if name, own := parseMetadataKey(slot, key); own && converge.IsMarks(name) {
			names = append(names, key)
		}
	}
	for _, name := range names {
		r.deleteHidden(slot, name)
	}
}

// stampMutations builds a slot's outgoing delta, timestamps it, and adds it to the slot's version
// vector. text holds the mutation records in which the entry's commands have described their
// changes. p.Writes is 0 if they have changed nothing that other regions need.
func (r Region) stampMutations(p *pieces.Piece, text []byte) {
	s := r.slot(p.Slot, nil)
	p.Seen = r.Vector(nil, p.Slot)
	p.Before, p.Stamp = p.Seen.Of(s.Life).Stamp, stamp.Next(r.m.now, p.Seen.Newest(), s.Life)
	if p.Body, p.Writes = s.Write(text, p.Stamp); p.Writes > 0 {
		r.setVectorAndOrigin(p.Slot, slices.Clone(p.Seen).With(p.Stamp, p.Writes), s.Origin)
	}
}

// carrier returns a SET that only carries binary data for the preceding marker.
func carrier(slot uint16, n int, b []byte) Op {
	return Op{Cmd: writeNamed("SET"), Args: [][]byte{wordSet, partName(slot, n), b}, DB: keyspace.Aside, Slot: -1}
}

// carriedBy returns the data of a carrier, or nil if commands is not a single carrier.
func carriedBy(commands []Op) []byte {
	if len(commands) != 1 || len(commands[0].Args) != 3 {
		return nil
	}
	return commands[0].Args[2]
}

func (a *Arrival) deltas(all []*pieces.Piece) {
	var text []byte
	for i := range all {
		text = all[i].Append(text)
	}
	a.tx = append(a.tx, internalOp("#deltas"), carrier(0, 0, text))
}

// Blend adds a full copy, which is merged into the slot instead of replacing it as in Merge. For a
// large copy, it returns parts that the caller must commit first, each in its own entry.
func (a *Arrival) Blend(c *pieces.Copy) (parts []Op) {
	text := append(pieces.AppendVector(binary.AppendUvarint(nil, uint64(c.Origin)), c.Vector), c.Body...)
	parts, digest := a.stage(c.Slot, text)
	if a.tx = append(a.tx, internalOp("#blend", slotWord(c.Slot), hexWord(uint64(len(parts))), hexWord(digest))); len(parts) == 0 {
		a.tx = append(a.tx, carrier(c.Slot, 0, text))
	}
	return parts
}

// Tidy adds the removal of a slot's obsolete CRDT metadata.
func (a *Arrival) Tidy(slot uint16) { a.tx = append(a.tx, internalOp("#tidy", slotWord(slot))) }

// Untidy reports whether Arrival.Tidy would have an effect. This must be a writing region of an
// active-active database.
func (r Region) Untidy(slot uint16) (is bool) {
	if !r.m.serves(int(slot)) { // It has migrated, and may be partly purged.
		return false
	}
	r.slot(slot, nil).Untidy(func(int, []byte, converge.Deed) { is = true })
	return is
}

// tidies returns the callback to which package converge reports keys with obsolete CRDT metadata.
// The callback adds a mutation record for each, so that the cleanup happens when this entry's delta
// is built (stampMutations), and reaches the other regions like a local write. It does nothing
// while this region may not write.
func (a *arriving) tidies(slot uint16) func(db int, key []byte, d converge.Deed) {
	return func(db int, key []byte, d converge.Deed) {
		if a.State().Writes {
			a.Region.addRecord(slot, db, key, d, false)
		}
	}
}

// mergeDeltas implements #deltas. It lists the slot of each delta that it cannot merge in the
// transaction's reply, so that a full copy of that slot is fetched.
func (a *arriving) mergeDeltas(text []byte) {
	for r := (wire.Reader{Rest: text}); len(r.Rest) > 0; {
		if p := pieces.ReadPiece(&r); !r.Bad && (!a.m.serves(int(p.Slot)) || !a.mergeDelta(&p)) {
			a.rejected = binary.BigEndian.AppendUint16(a.rejected, p.Slot)
		}
	}
}

// mergeDelta merges one delta, and reports whether the slot now contains it. A duplicate therefore
// counts as taken. It rejects a delta that is invalid, whose slot has no version vector yet, or
// whose writer had seen writes that the slot lacks.
func (a *arriving) mergeDelta(p *pieces.Piece) (taken bool) {
	own := a.Vector(nil, p.Slot)
	switch {
	case own.Has(p.Stamp):
		return true
	case !p.Stamp.Life().Valid(), len(own) == 0, !own.Covers(p.Seen):
		return false
	}
	body, ok := parseBody(p.Slot, p.Body, p.Stamp)
	s := a.slot(p.Slot, a)
	if !ok || !s.Take(&body, false, cells.Meeting{Own: own, Theirs: p.Seen.With(p.Stamp, 0)}, a.tidies(p.Slot)) {
		return false
	}
	a.setVectorAndOrigin(p.Slot, own.With(p.Stamp, p.Writes), s.Origin)
	return true
}

// mergeSlot implements #blend, and reports whether the copy was valid and has been merged. words
// are the marker's arguments after the slot. A slot that has no version vector yet is emptied
// first, and adopts the copy's origin.
func (a *arriving) mergeSlot(slot uint16, words [][]byte, commands []Op) (taken bool) {
	text := carriedBy(commands)
	if parts := int(hexNumber(words[0])); parts > 0 {
		text = a.staged(slot, parts, hexNumber(words[1]))
	}
	r := wire.Reader{Rest: text}
	origin, theirs := stamp.Stamp(r.Number()), pieces.ReadVector(&r, nil)
	body, ok := parseBody(slot, r.Rest, 0)
	if r.Bad || !ok || len(theirs) == 0 {
		return false
	}
	a.dropParts(slot)
	own, s := a.Vector(nil, slot), a.slot(slot, a)
	if len(own) == 0 { // Any local data is left from a removed region.
		a.empty(slot, func(watchedKey) bool { return true })
		a.dropMarks(slot)
		s.Origin = origin
	}
	if !s.Take(&body, true, cells.Meeting{Own: own, Theirs: theirs}, a.tidies(slot)) {
		return false
	}
	a.setVectorAndOrigin(slot, own.Join(theirs), s.Origin)
	return true
}

// parseBody decodes the body of a delta or copy. It accepts only keys of the slot, and only
// commands that patch their own key (see Run).
func parseBody(slot uint16, b []byte, at stamp.Stamp) (converge.Body, bool) {
	return converge.ParseBody(b, at, func(db int, key []byte, command [][]byte) bool {
		if _, own := parseMetadataKey(slot, key); !IsDatabase(db) || hashslot.Of(key) != slot || db == keyspace.Aside && own {
			return false
		}
		if command == nil {
			return true
		}
		op := Op{Cmd: findWrite(command), Args: command, DB: db}
		if op.Cmd == nil || !staysIn(&op, slot) || !writesStream(op.Cmd) && !op.Cmd.Patches {
			return false
		}
		keys, _ := op.Cmd.AppendKeys(nil, command)
		return len(keys) == 1 && bytes.Equal(command[keys[0]], key)
	})
}

// Insert implements converge.Host. Redis has no command that inserts into the middle of a stream,
// so the feed gets the whole stream.
func (h marksHost) Insert(db int, key []byte, entries []keyspace.StreamItem) {
	m, slot := h.m, hashslot.Of(key)
	e := m.ks.DB(db).Find(slot, key)
	m.ks.Modify(db, slot, e)
	e.Stream().Insert(entries, &m.ks.Limits)
	m.ks.Settle()
	m.modified(db, key)
	m.notify('t', "xadd", db, key)
	if m.feed != nil && !m.feed.mute {
		whole := m.dumpKey(db, key)
		m.feed.add(db, whole.op().Args...)
	}
}
